import { describe, expect, it } from 'vitest';
import { describePayload } from './describe-payload';

describe('describePayload', () => {
  it.each([
    ['http.request', { url: 'https://example.org/hook' }, 'POST https://example.org/hook'],
    ['http.request', { url: 'https://example.org/', method: 'GET', body: 'x' }, 'GET https://example.org/'],
    ['command.run', { command: '/bin/sleep', args: ['5'] }, '/bin/sleep 5'],
    ['command.run', { command: '/bin/date' }, '/bin/date'],
    ['mail.send', { to: 'a@b' }, '{"to":"a@b"}'],
    ['vm.create', { iso: null, name: 'web1' }, 'VM web1'],
    ['image.import', { name: 'debian-13', url: null }, 'image debian-13'],
    ['mail.send', { pool: 'a' }, '{"pool":"a"}'],
    ['mail.send', {}, ''],
    ['__proto__', {}, ''],
    ['valueOf', { to: 'a@b' }, '{"to":"a@b"}'],
  ])('summarizes a %s job with payload %o as %s', (kind, payload, summary) => {
    expect(describePayload(kind, payload)).toBe(summary);
  });

  it('falls back to JSON when a built-in kind has an unexpected payload', () => {
    expect(describePayload('http.request', { uri: 7 })).toBe('{"uri":7}');
  });

  it('returns a single line of limited length', () => {
    const summary = describePayload('command.run', {
      command: '/bin/sh',
      args: ['-c', `echo a\n\techo ${'b'.repeat(500)}`],
    });
    expect(summary).toHaveLength(160);
    expect(summary.startsWith('/bin/sh -c echo a echo b')).toBe(true);
    expect(summary.endsWith('…')).toBe(true);
  });
});
