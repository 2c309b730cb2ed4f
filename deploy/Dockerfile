# Prometheus and Grafana of docker-compose.yml. Each gets a copy of its files, because its user could
# not read files that are mounted from a clone with a strict umask.
FROM prom/prometheus:v3.5.0 AS prometheus
COPY --chown=65534 prometheus /etc/prometheus

FROM grafana/grafana:12.1.0 AS grafana
COPY --chown=472 grafana/provisioning /etc/grafana/provisioning
COPY --chown=472 grafana/dashboards /var/lib/grafana/dashboards
