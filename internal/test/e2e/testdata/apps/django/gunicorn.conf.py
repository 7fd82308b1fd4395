# Gunicorn kills a worker after 30 s in one request. A stream avoids that by a heartbeat, so that hung pages keep the default timeout.
def post_worker_init(worker):
    worker.wsgi.heartbeat = worker.notify
