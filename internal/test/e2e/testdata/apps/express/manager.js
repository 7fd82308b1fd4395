// Runs the shop in one process, and replaces that on SIGHUP. It ends when the shop crashes.
const cluster = require("cluster");
const fs = require("fs");

cluster.schedulingPolicy = cluster.SCHED_NONE;
cluster.setupPrimary({ exec: "shop.js" });
cluster.on("exit", (worker) => worker.exitedAfterDisconnect || process.exit(1));

let current = cluster.fork();
process.on("SIGHUP", () => {
  const previous = current;
  previous.on("exit", () => fs.writeFileSync("reloaded", ""));
  current = cluster.fork().on("listening", () => previous.disconnect());
});
