-- Sends the requests of a file in turn, for ever. Each line of the file: METHOD PATH BODY, the body may be missing.
-- All are formatted beforehand, so that the load costs little of the processors it shares with the servers.
--
-- With a second argument each body is the time of sending instead, in microseconds since that second of the wall clock, so
-- that each write is a change and a watcher can tell how old it is.

local ffi = require("ffi")
ffi.cdef [[
  typedef struct { long sec; long nsec; } rollcall_time;
  int clock_gettime(int clock, rollcall_time *now);
]]

local form = "application/x-www-form-urlencoded"
local now = ffi.new("rollcall_time")
local made = 0

-- setup runs once per thread, in wrk's own Lua state; what it sets is a global in the thread's state.
function setup(thread)
  thread:set("id", made)
  thread:set("threads", tonumber(os.getenv("WRK_THREADS")))
  made = made + 1
end

local requests, last, base = {}, 0, nil

function init(args)
  base = tonumber(args[2])
  for line in io.lines(args[1]) do
    local method, path, body = line:match("^(%S+) (%S+) ?(.*)$")
    if base then
      requests[#requests + 1] = method .. " " .. path .. " HTTP/1.1\r\nHost: registry\r\nContent-Type: " .. form .. "\r\nContent-Length: "
    elseif body == "" then
      requests[#requests + 1] = wrk.format(method, path, {})
    else
      requests[#requests + 1] = wrk.format(method, path, { ["Content-Type"] = form }, body)
    end
  end
  -- The threads begin at different places, so that they do not write the same key at the same time.
  last = math.floor(#requests * id / threads)
end

function request()
  last = last % #requests + 1
  if not base then
    return requests[last]
  end
  ffi.C.clock_gettime(0, now) -- CLOCK_REALTIME
  local body = string.format("value=%d", (tonumber(now.sec) - base) * 1000000 + math.floor(tonumber(now.nsec) / 1000))
  return requests[last] .. #body .. "\r\n\r\n" .. body
end

function done(summary, latency, _)
  local e = summary.errors
  io.write(string.format(
    "result requests=%d duration_us=%d bytes=%d p50_us=%d p99_us=%d connect=%d read=%d write=%d status=%d timeout=%d\n",
    summary.requests, summary.duration, summary.bytes, latency:percentile(50), latency:percentile(99),
    e.connect, e.read, e.write, e.status, e.timeout))
end
