services:
  web:
    image: nginx:test
    ports: ["127.0.0.1:8080:80"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    depends_on: [api]
  api:
    image: python:test
    command: python3 -u /app/api.py
    environment: { NUMBERS: "${NUMBERS:-redis}" }
    expose: [8000]
    restart: on-failure
    volumes: ["./api.py:/app/api.py:ro"]
    depends_on:
      db: { condition: service_healthy }
      cache: { condition: service_healthy }
  db:
    image: postgres:test
    volumes: ["orders:/data"]
  cache:
    image: redis:test
volumes:
  orders:
