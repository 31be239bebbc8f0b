import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { expect, it } from 'vitest';
import { execStream } from './exec-stream';

/** Runs a command that closes its output before it exits. */
const closeThenExit = (status: number) => execStream('sh', ['-c', `echo output; exec >&-; sleep 0.2; exit ${status}`]);

it('returns the output of a successful command', async () => {
  expect(await text(closeThenExit(0))).toBe('output\n');
});

it('fails if the command fails after the end of its output', async () => {
  await expect(text(closeThenExit(3))).rejects.toThrow('sh: status 3');
});

it('fails if the command cannot be started', async () => {
  await expect(text(execStream('/nonexistent', []))).rejects.toThrow('ENOENT');
});

it('kills the command when the stream is destroyed', async () => {
  const stream = execStream('sh', ['-c', 'echo $$; exec sleep 60']);
  const pid = Number(String(await once(stream, 'data')));
  stream.destroy();
  await expect
    .poll(() =>
      Promise.resolve()
        .then(() => process.kill(pid, 0))
        .catch(() => false),
    )
    .toBe(false);
});
