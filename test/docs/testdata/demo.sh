first laptop 10.0.0.1
