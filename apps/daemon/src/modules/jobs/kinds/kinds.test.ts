import type { OutgoingRequest } from '@quorate/kit/outgoing-request';
import { computeSignature } from '@quorate/kit/outgoing-request';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { describe, expect, it } from 'vitest';
import { commandRunKind } from './command-run';
import { httpRequestKind } from './http-request';

const jobRun = {
  id: 'job1',
  fence: '41',
  attempt: 2,
  signal: new AbortController().signal,
  progress: () => undefined,
  log: () => undefined,
};
const createHttpKind = (status: number, sent: OutgoingRequest[] = []) =>
  httpRequestKind({
    allowLocal: false,
    proxySettings: DIRECT,
    getSecret: () => 's3cret',
    nowMs: () => 5_000,
    pass: createTestPass,
    send: async (request) => {
      sent.push(request);
      return { status, body: 'ok' };
    },
  });

describe('http.request', () => {
  it('sends JSON with the job ID, the fencing token and a signature of the time and body', async () => {
    const sent: OutgoingRequest[] = [];
    expect(await createHttpKind(200, sent).run({ url: 'https://hook.example/a', body: { n: 1 } }, jobRun)).toEqual({
      status: 200,
      body: 'ok',
    });
    expect(sent[0]).toMatchObject({
      method: 'POST',
      body: '{"n":1}',
      headers: { 'quorate-job': 'job1', 'quorate-fence': '41', 'content-type': 'application/json' },
    });
    expect(sent[0]?.headers['quorate-signature']).toBe(`t=5,v1=${computeSignature('s3cret', 5, '{"n":1}')}`);
  });

  it.each([
    [500, false],
    [503, false],
    [429, false],
    [404, true],
  ])('fails on status %d with isFinal set to %s', async (status, isFinal) => {
    await expect(createHttpKind(status).run({ url: 'https://hook.example/a' }, jobRun)).rejects.toMatchObject({
      code: 'HOST_REFUSED',
      data: { isFinal },
    });
  });

  it('logs the response without the path or query of the URL, which can hold secrets', async () => {
    const logLines: string[] = [];
    const log = (text: string, stream = 'out') => void logLines.push(`${stream} ${text}`);
    await createHttpKind(204).run({ url: 'https://hook.example/key-123?token=456' }, { ...jobRun, log });
    await expect(createHttpKind(500).run({ url: 'https://hook.example/a' }, { ...jobRun, log })).rejects.toThrow();
    expect(logLines[0]).toMatch(/^note POST hook\.example responded with HTTP status 204 after \d+ ms$/);
    expect(logLines[1]).toMatch(/status 500/);
  });

  it('accepts only HTTP URLs and headers without line breaks', () => {
    const kind = createHttpKind(200);
    expect(kind.problem({ url: 'file:///etc/passwd' })).not.toBeNull();
    expect(kind.problem({ url: 'https://a.example', headers: { 'x-a': 'b\r\nc: d' } })).not.toBeNull();
    expect(kind.problem({ url: 'https://a.example' })).toBeNull();
  });
});

describe('command.run', () => {
  const kind = commandRunKind({ allowed: ['/bin/echo', '/bin/false', '/bin/sh'] });

  it('runs an allowed command without a shell and returns its output', async () => {
    expect(await kind.run({ command: '/bin/echo', args: ['$HOME;', 'x'] }, jobRun)).toEqual({
      code: 0,
      stdout: '$HOME; x\n',
      stderr: '',
    });
  });

  it('logs each output line with its stream, even if the command fails', async () => {
    const lines: string[] = [];
    const log = (text: string, stream = 'out') => void lines.push(`${stream} ${text}`);
    const args = ['-c', 'echo one; echo two >&2; printf three; exit 3'];
    await expect(kind.run({ command: '/bin/sh', args }, { ...jobRun, log })).rejects.toMatchObject({
      code: 'INTERNAL',
    });
    expect([...lines].sort()).toEqual(['err two', 'out one', 'out three']);
  });

  it('rejects other commands and fails on a non-zero exit status', async () => {
    await expect(kind.run({ command: '/bin/cat', args: ['/etc/passwd'] }, jobRun)).rejects.toMatchObject({
      code: 'FORBIDDEN',
    });
    await expect(kind.run({ command: '/bin/false' }, jobRun)).rejects.toMatchObject({ code: 'INTERNAL' });
    expect(kind.problem({ command: 'echo' })).not.toBeNull();
  });
});
