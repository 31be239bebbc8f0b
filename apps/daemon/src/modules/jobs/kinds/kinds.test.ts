import type { OutgoingRequest } from '@quorate/kit/outgoing-request';
import { signatureOf } from '@quorate/kit/outgoing-request';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { openPass } from '@quorate/kit/testing/open-pass';
import { describe, expect, it } from 'vitest';
import { commandRunKind } from './command-run';
import { httpRequestKind } from './http-request';

const at = {
  id: 'job1',
  fence: '41',
  attempt: 2,
  signal: new AbortController().signal,
  progress: () => undefined,
  log: () => undefined,
};
const http = (status: number, sent: OutgoingRequest[] = []) =>
  httpRequestKind({
    allowLocal: false,
    proxySettings: DIRECT,
    secret: 's3cret',
    nowMs: () => 5_000,
    pass: openPass,
    send: async (request) => {
      sent.push(request);
      return { status, body: 'ok' };
    },
  });

describe('http.request', () => {
  it('sends JSON with job, fence and a signature over time and body', async () => {
    const sent: OutgoingRequest[] = [];
    expect(await http(200, sent).run({ url: 'https://hook.example/a', body: { n: 1 } }, at)).toEqual({
      status: 200,
      body: 'ok',
    });
    expect(sent[0]).toMatchObject({
      method: 'POST',
      body: '{"n":1}',
      headers: { 'quorate-job': 'job1', 'quorate-fence': '41', 'content-type': 'application/json' },
    });
    expect(sent[0]?.headers['quorate-signature']).toBe(`t=5,v1=${signatureOf('s3cret', 5, '{"n":1}')}`);
  });

  it.each([
    [500, false],
    [503, false],
    [429, false],
    [404, true],
  ])('with the answer %d: final is %s', async (status, isFinal) => {
    await expect(http(status).run({ url: 'https://hook.example/a' }, at)).rejects.toMatchObject({
      code: 'HOST_REFUSED',
      data: { isFinal },
    });
  });

  it('notes the answer in the log, without what the address may hold of secrets', async () => {
    const notes: string[] = [];
    const log = (text: string, stream = 'out') => void notes.push(`${stream} ${text}`);
    await http(204).run({ url: 'https://hook.example/key-123?token=456' }, { ...at, log });
    await expect(http(500).run({ url: 'https://hook.example/a' }, { ...at, log })).rejects.toThrow();
    expect(notes[0]).toMatch(/^note POST hook\.example responded with HTTP status 204 after \d+ ms$/);
    expect(notes[1]).toMatch(/status 500/);
  });

  it('takes nothing but web addresses and plain headers', () => {
    const kind = http(200);
    expect(kind.problem({ url: 'file:///etc/passwd' })).not.toBeNull();
    expect(kind.problem({ url: 'https://a.example', headers: { 'x-a': 'b\r\nc: d' } })).not.toBeNull();
    expect(kind.problem({ url: 'https://a.example' })).toBeNull();
  });
});

describe('command.run', () => {
  const kind = commandRunKind({ allowed: ['/bin/echo', '/bin/false', '/bin/sh'] });

  it('runs an allowed command without a shell, and tells its output', async () => {
    expect(await kind.run({ command: '/bin/echo', args: ['$HOME;', 'x'] }, at)).toEqual({
      code: 0,
      stdout: '$HOME; x\n',
      stderr: '',
    });
  });

  it('streams its lines to the log, each with the stream it came on, also when it fails', async () => {
    const lines: string[] = [];
    const log = (text: string, stream = 'out') => void lines.push(`${stream} ${text}`);
    const args = ['-c', 'echo one; echo two >&2; printf three; exit 3'];
    await expect(kind.run({ command: '/bin/sh', args }, { ...at, log })).rejects.toMatchObject({ code: 'INTERNAL' });
    expect([...lines].sort()).toEqual(['err two', 'out one', 'out three']);
  });

  it('refuses every other command, and fails with a status that is not zero', async () => {
    await expect(kind.run({ command: '/bin/cat', args: ['/etc/passwd'] }, at)).rejects.toMatchObject({
      code: 'FORBIDDEN',
    });
    await expect(kind.run({ command: '/bin/false' }, at)).rejects.toMatchObject({ code: 'INTERNAL' });
    expect(kind.problem({ command: 'echo' })).not.toBeNull();
  });
});
