import { describe, expect, it } from 'vitest';
import { type Payload, shownPayload, splitPayload } from './payload-secrets';

const hook = {
  url: 'https://ada:pw@hooks.example:8443/services/T0/B0/x7?key=k',
  method: 'POST',
  headers: { 'Content-Type': 'text/plain', 'X-Gitlab-Token': 'g', authorization: 'Bearer b', cookie: '' },
  body: { text: 'hello', nested: [{ apiKey: 'k', to: 'ada@example.org' }] },
};

describe('a payload that is shown', () => {
  it('tells of a request where it goes, and nothing that opens anything', () => {
    expect(shownPayload({ kind: 'http.request', payload: hook })).toEqual({
      url: 'https://hooks.example:8443/…',
      method: 'POST',
      headers: { 'Content-Type': 'text/plain', 'X-Gitlab-Token': '…', authorization: '…', cookie: '' },
      body: { text: 'hello', nested: [{ apiKey: '…', to: 'ada@example.org' }] },
    });
    expect(shownPayload({ kind: 'http.request', payload: { url: 'https://hooks.example' } })).toEqual({
      url: 'https://hooks.example',
    });
  });

  it('has no environment of a command, no field that was marked, and no secret by its name in any kind', () => {
    expect(shownPayload({ kind: 'command.run', payload: { command: '/bin/a', env: { JOB_A: 'x' } } })).toEqual({
      command: '/bin/a',
      env: { JOB_A: '…' },
    });
    const payload = { from: 'postgres://ada:pw@db/x', db_password: 'x', pin: 7, keep: true, tokens: 5 };
    expect(shownPayload({ kind: 'report.make', payload, marked: ['pin'] })).toEqual({
      from: 'postgres://…@db/x',
      db_password: '…',
      pin: '…',
      keep: true,
      tokens: 5,
    });
  });

  it('is the same when it is hidden again, and the very same when there is nothing to hide', () => {
    const shown = shownPayload({ kind: 'http.request', payload: hook });
    expect(shownPayload({ kind: 'http.request', payload: shown })).toEqual(shown);
    const plain = { n: 1, list: [{ a: 'b' }] };
    expect(shownPayload({ kind: 'report.make', payload: plain })).toBe(plain);
  });
});

describe('a payload that is split', () => {
  it('is whole again when its secret fields are laid over what is shown', () => {
    const { shown, secret, isBlank } = splitPayload({ kind: 'http.request', payload: hook });
    expect({ ...shown, ...secret }).toEqual(hook);
    expect(Object.keys(secret ?? {})).toEqual(['url', 'headers', 'body']);
    expect(isBlank).toBe(false);
    expect(splitPayload({ kind: 'report.make', payload: { n: 1 } })).toEqual({
      shown: { n: 1 },
      secret: null,
      isBlank: false,
    });
  });

  it('tells when the sign stands where a secret belongs', () => {
    for (const payload of [{ url: 'https://hooks.example/…' }, { headers: { authorization: '…' } }] as Payload[])
      expect(splitPayload({ kind: 'http.request', payload }).isBlank).toBe(true);
    expect(splitPayload({ kind: 'report.make', payload: { text: '…' } }).isBlank).toBe(false);
  });
});
