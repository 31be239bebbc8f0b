/** Returns a Prometheus scrape configuration for the replicas. Replicas with an unknown URL (null) are omitted. */
export const prometheusSnippet = (publicUrls: readonly (string | null)[]): string => {
  const urls = publicUrls.flatMap((url) => (url === null ? [] : [new URL(url)]));
  const isTls = urls.every(({ protocol }) => protocol === 'https:');
  const targets = urls.map((url) => `'${url.hostname}:${url.port || (url.protocol === 'https:' ? '443' : '80')}'`);
  return [
    'scrape_configs:',
    '  - job_name: quorate',
    `    scheme: ${isTls ? 'https' : 'http'}`,
    '    authorization:',
    '      type: Bearer',
    '      credentials_file: /etc/prometheus/quorate-token',
    ...(isTls ? ['    tls_config:', '      ca_file: /etc/prometheus/quorate-ca.crt'] : []),
    '    static_configs:',
    `      - targets: [${targets.join(', ')}]`,
  ].join('\n');
};
