import { describe, expect, it } from 'vitest';
import { type Payload, redactPayload, splitPayload } from './payload-secrets';

const hook = {
  url: 'https://ada:pw@hooks.example:8443/services/T0/B0/x7?key=k',
  method: 'POST',
  headers: { 'Content-Type': 'text/plain', 'X-Gitlab-Token': 'g', authorization: 'Bearer b', cookie: '' },
  body: { text: 'hello', nested: [{ apiKey: 'k', to: 'ada@example.org' }] },
};

describe('redactPayload', () => {
  it('keeps the host of an HTTP request and redacts its credentials', () => {
    expect(redactPayload({ kind: 'http.request', payload: hook })).toEqual({
      url: 'https://hooks.example:8443/…',
      method: 'POST',
      headers: { 'Content-Type': 'text/plain', 'X-Gitlab-Token': '…', authorization: '…', cookie: '' },
      body: { text: 'hello', nested: [{ apiKey: '…', to: 'ada@example.org' }] },
    });
    expect(redactPayload({ kind: 'http.request', payload: { url: 'https://hooks.example' } })).toEqual({
      url: 'https://hooks.example',
    });
  });

  it('redacts command environments, marked fields, and fields with secret names in any kind', () => {
    expect(redactPayload({ kind: 'command.run', payload: { command: '/bin/a', env: { JOB_A: 'x' } } })).toEqual({
      command: '/bin/a',
      env: { JOB_A: '…' },
    });
    const payload = { from: 'postgres://ada:pw@db/x', db_password: 'x', pin: 7, keep: true, tokens: 5 };
    expect(redactPayload({ kind: 'report.make', payload, marked: ['pin'] })).toEqual({
      from: 'postgres://…@db/x',
      db_password: '…',
      pin: '…',
      keep: true,
      tokens: 5,
    });
  });

  it('is idempotent, and returns the same object if nothing is secret', () => {
    const redacted = redactPayload({ kind: 'http.request', payload: hook });
    expect(redactPayload({ kind: 'http.request', payload: redacted })).toEqual(redacted);
    const plain = { n: 1, list: [{ a: 'b' }] };
    expect(redactPayload({ kind: 'report.make', payload: plain })).toBe(plain);
  });
});

describe('splitPayload', () => {
  it('returns redacted and secret fields that merge into the original payload', () => {
    const { shown: redacted, secret, hasPlaceholder: isBlank } = splitPayload({ kind: 'http.request', payload: hook });
    expect({ ...redacted, ...secret }).toEqual(hook);
    expect(Object.keys(secret ?? {})).toEqual(['url', 'headers', 'body']);
    expect(isBlank).toBe(false);
    expect(splitPayload({ kind: 'report.make', payload: { n: 1 } })).toEqual({
      shown: { n: 1 },
      secret: null,
      hasPlaceholder: false,
    });
  });

  it('detects a placeholder in place of a secret', () => {
    for (const payload of [{ url: 'https://hooks.example/…' }, { headers: { authorization: '…' } }] as Payload[])
      expect(splitPayload({ kind: 'http.request', payload }).hasPlaceholder).toBe(true);
    expect(splitPayload({ kind: 'report.make', payload: { text: '…' } }).hasPlaceholder).toBe(false);
  });
});
