// An OpenID provider with its default settings and its own login form. The user name is also the group.
// Arguments: the issuer, and the redirect addresses.
import Provider from "oidc-provider";

const [issuer, ...redirects] = process.argv.slice(2);
const provider = new Provider(issuer, {
  clients: [{ client_id: "consul", client_secret: "s3cret+/=", redirect_uris: redirects }],
  pkce: { required: () => true },
  claims: { email: ["email", "email_verified"], groups: ["groups"] },
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, email: `${sub}@corp.example`, email_verified: true, groups: [sub] }) }),
});
provider.use(async (request, next) => {
  await next();
  if (typeof request.body !== "string") return;
  request.body = request.body
    .replace(/@import url\(.*?\);/g, "") // a font from outside
    .replace(/name="login"/, '$& autocomplete="username"') // without these two, Chromium logs advice
    .replace(/type="password"/, '$& autocomplete="current-password"');
});
provider.listen(new URL(issuer).port, new URL(issuer).hostname);
