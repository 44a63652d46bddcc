// A key-value service that writes to PostgreSQL in serializable transactions.
const knex = require("knex")({ client: "pg", connection: "postgres://postgres@db/postgres" });
const { serve } = require("../common/server");

serve(async (method, key, value) => {
  if (method === "GET") return (await knex("kv").where({ key }).first())?.value;
  const trx = await knex.transaction();
  try {
    await trx.raw("set transaction isolation level serializable");
    await trx.raw("insert into kv values (?, ?) on conflict (key) do update set value = excluded.value", [key, value]);
    await trx.commit();
    if (process.env.WORKAROUND) await trx.executionPromise;
  } catch (error) {
    await trx.rollback();
    throw error;
  }
  return "";
});
