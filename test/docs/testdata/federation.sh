. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
machine other 10.1.0.1
init
package other
