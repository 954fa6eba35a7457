# docker compose up; a new version: docker compose up --no-deps app1, then app2, then app3, each when it is healthy.
x-app: &app
  build: .
  command: node app.mjs
  restart: unless-stopped
  stop_grace_period: 30s
  secrets: [cookie]
  healthcheck:
    test: [CMD, node, -e, "fetch('http://127.0.0.1:8080/ready').then((r) => process.exit(r.ok ? 0 : 1))"]
    interval: 5s
    start_period: 60s
x-environment: &environment
  QUORATE_COOKIE_FILE: /run/secrets/cookie
  QUORATE_PEERS: n1@app1,n2@app2,n3@app3
  QUORATE_DATA_DIR: /state

services:
  app1:
    <<: *app
    environment: { <<: *environment, QUORATE_NAME: n1@app1 }
    volumes: ['state1:/state']
  app2:
    <<: *app
    environment: { <<: *environment, QUORATE_NAME: n2@app2 }
    volumes: ['state2:/state']
  app3:
    <<: *app
    environment: { <<: *environment, QUORATE_NAME: n3@app3 }
    volumes: ['state3:/state']

volumes: { state1, state2, state3 }
secrets:
  cookie:
    file: ./cookie.txt
