# The folder sdk is a copy of python/ in a clone: see docs/start/ship.md.
FROM python:3.11-slim
ENV PYTHONUNBUFFERED=1
WORKDIR /app
COPY sdk sdk
RUN pip install --no-cache-dir ./sdk
COPY --chown=10001 cart.py .
USER 10001
HEALTHCHECK --interval=2s --start-period=30s \
    CMD ["python", "-c", "import urllib.request; urllib.request.urlopen('http://127.0.0.1:8000/')"]
CMD ["statefun-kafka", "serve", "cart.py", "--host=0.0.0.0", "--port=8000"]
