import { describe, expect, it } from 'vitest';
import { describePayload } from './describe-payload';

describe('describePayload', () => {
  it.each([
    ['http.request', { url: 'https://example.org/hook' }, 'POST https://example.org/hook'],
    ['http.request', { url: 'https://example.org/', method: 'GET', body: 'x' }, 'GET https://example.org/'],
    ['command.run', { command: '/bin/sleep', args: ['5'] }, '/bin/sleep 5'],
    ['command.run', { command: '/bin/date' }, '/bin/date'],
    ['mail.send', { to: 'a@b' }, '{"to":"a@b"}'],
    ['mail.send', {}, ''],
  ])('tells a %s with %o as %s', (kind, payload, told) => {
    expect(describePayload(kind, payload)).toBe(told);
  });

  it('tells the input itself where a known kind was given something else', () => {
    expect(describePayload('http.request', { uri: 7 })).toBe('{"uri":7}');
  });

  it('keeps to one line of bounded length', () => {
    const told = describePayload('command.run', {
      command: '/bin/sh',
      args: ['-c', `echo a\n\techo ${'b'.repeat(500)}`],
    });
    expect(told).toHaveLength(160);
    expect(told.startsWith('/bin/sh -c echo a echo b')).toBe(true);
    expect(told.endsWith('…')).toBe(true);
  });
});
