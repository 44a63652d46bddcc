// A key-value service that writes to MariaDB in managed transactions. The pool has the size from the report.
const { Sequelize, DataTypes } = require("sequelize");
const { serve } = require("../common/server");

const sequelize = new Sequelize("mariadb://root@db/test", { logging: false, pool: { max: 2 } });
const Entry = sequelize.define("entry", {
  name: { type: DataTypes.STRING, primaryKey: true },
  value: DataTypes.TEXT("long"),
});

sequelize.sync().then(() =>
  serve(async (method, name, value) => {
    if (method === "GET") return (await Entry.findByPk(name))?.value;
    await sequelize.transaction((transaction) => Entry.upsert({ name, value }, { transaction }));
    return "";
  }),
);
