const crypto = require("crypto");
const express = require("express");
const fs = require("fs");

const release = fs.readFileSync("release", "utf8");

function ready() {
  if (fs.existsSync("deadlock")) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  return release !== "broken";
}

const app = express();
app.set("trust proxy", true);
app.use((req, res, next) => {
  fs.appendFileSync("visits", req.url + "\n");
  next();
});

app.get("/health", (req, res) => res.sendStatus(ready() ? 200 : 503));
app.get("/account", (req, res) => res.redirect("/login"));

// Debian has no express-session. This sets the same cookie.
app.get("/", (req, res) => {
  const id = crypto.randomUUID();
  fs.writeFileSync("sessions/" + id, "");
  res.cookie("connect.sid", id, { httpOnly: true }).send("welcome");
});

app.get("/page", (req, res) => {
  if (!ready()) return res.sendStatus(500);
  // This blocks the event loop, as rendering does, but needs no CPU.
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(req.query.ms));
  res.send(`${release} ${req.ip}`);
});

app.get("/stream", async (req, res) => {
  res.type("text/event-stream");
  for (let number = 0; !fs.existsSync("end-streams"); number++) {
    res.write(`data: ${number}\n\n`);
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  res.end("data: end\n\n");
});

app.get("/crash", () => {
  Promise.reject(new Error("nobody handles this"));
});

app.listen(process.env.PORT, "0.0.0.0");
