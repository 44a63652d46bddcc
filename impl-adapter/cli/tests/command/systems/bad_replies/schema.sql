create table if not exists shop.orders (id text);
