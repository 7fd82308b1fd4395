import os
import signal
import threading
import time
from pathlib import Path

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, HttpResponseRedirect, StreamingHttpResponse
from django.urls import path

RELEASE = Path("release").read_text()

settings.configure(
    DEBUG=False,
    SECRET_KEY="only for tests",
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["shop.example.com"],
    SECURE_SSL_REDIRECT=True,
    SECURE_PROXY_SSL_HEADER=("HTTP_X_FORWARDED_PROTO", "https"),
    SESSION_COOKIE_SECURE=True,
    SESSION_ENGINE="django.contrib.sessions.backends.file",
    SESSION_FILE_PATH="sessions",
    MIDDLEWARE=[
        "django.middleware.security.SecurityMiddleware",
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.middleware.common.CommonMiddleware",
        "django.middleware.csrf.CsrfViewMiddleware",
        "shop.record",
    ],
)


def record(view):
    def middleware(request):
        with open("visits", "a") as visits:
            visits.write(request.get_full_path() + "\n")
        return view(request)

    return middleware


def ready():
    if Path("deadlock").exists():
        lock = threading.Lock()
        lock.acquire()
        lock.acquire()
    return RELEASE != "broken"


def home(request):
    request.session["cart"] = []
    return HttpResponse("welcome")


def page(request):
    if not ready():
        raise RuntimeError("no database")
    time.sleep(int(request.GET["ms"]) / 1000)
    visitor = request.headers.get("X-Forwarded-For", "").split(",")[0]
    return HttpResponse(f"{RELEASE} {visitor}")


def events():
    number = 0
    while not Path("end-streams").exists():
        yield f"data: {number}\n\n"
        number += 1
        application.heartbeat()
        time.sleep(0.1)
    yield "data: end\n\n"


urlpatterns = [
    path("health/", lambda request: HttpResponse(status=200 if ready() else 503)),
    path("", home),
    path("account", lambda request: HttpResponseRedirect("/login")),
    path("page", page),
    path("stream", lambda request: StreamingHttpResponse(events(), content_type="text/event-stream")),
    path("crash", lambda request: os.kill(os.getpid(), signal.SIGKILL)),
]

application = get_wsgi_application()
