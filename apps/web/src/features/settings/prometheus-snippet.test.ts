import { describe, expect, it } from 'vitest';
import { prometheusSnippet } from './prometheus-snippet';

describe('prometheusSnippet', () => {
  it('lists every replica with a known URL and includes the CA file', () => {
    const text = prometheusSnippet(['https://10.0.0.10:8080', null, 'https://r2.example']);
    expect(text).toContain("targets: ['10.0.0.10:8080', 'r2.example:443']");
    expect(text).toContain('scheme: https');
    expect(text).toContain('ca_file');
  });

  it('omits the TLS configuration for plain HTTP', () => {
    expect(prometheusSnippet(['http://127.0.0.1:8080'])).not.toContain('tls_config');
  });
});
