import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { RESTART_NOTE_VARIABLE } from './freeze-monitor';

const WAIT = { timeout: 300_000 };
/** Prints the messages that arrive on a datagram socket, like systemd's. */
const RECEIVER = `
import socket, sys
receiver = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
receiver.bind(sys.argv[1])
print('ready', flush=True)
while True: print(receiver.recv(4096).decode().replace('\\n', ' '), flush=True)`;

let dir: string;
const children: ChildProcess[] = [];
beforeAll(async () => {
  dir = await mkdtemp(join(tmpdir(), 'freeze-'));
  const contents = `
    import { startFreezeMonitor } from './freeze-monitor';
    await startFreezeMonitor({ WATCHDOG_PID: String(process.pid), ...process.env });
    setTimeout(new Function(process.argv[2]), 100);`;
  const stdin = { contents, resolveDir: import.meta.dirname };
  await build({ stdin, outfile: join(dir, 'service.mjs'), bundle: true, platform: 'node', format: 'esm' });
});
afterAll(async () => {
  for (const child of children) child.kill('SIGKILL');
  await rm(dir, { recursive: true, force: true });
});

const startService = (code: string, env: Record<string, string>): ChildProcess => {
  const child = spawn(process.execPath, [join(dir, 'service.mjs'), code], { env: env as NodeJS.ProcessEnv });
  children.push(child);
  return child;
};
const STOP = "process.kill(process.pid, 'SIGSTOP')";

describe.runIf(process.platform === 'linux').concurrent('the freeze monitor', WAIT, () => {
  it.each([
    ['stopped', STOP],
    ['blocked', 'Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)'],
    ['spinning', 'for (;;);'],
  ])('kills a %s service, and leaves a note', async (name, code) => {
    const note = join(dir, 'notes', name);
    const [, signal] = await once(startService(code, { [RESTART_NOTE_VARIABLE]: note }), 'exit');
    expect(signal).toBe('SIGKILL');
    await vi.waitFor(() => expect(existsSync(note)).toBe(true), WAIT);
  });

  it('lets a responsive service run, and exit normally', async () => {
    const service = startService('setTimeout(() => {}, 10_000)', { [RESTART_NOTE_VARIABLE]: join(dir, 'none') });
    expect(await once(service, 'exit')).toEqual([0, null]);
  });

  it.runIf(existsSync('/usr/bin/systemd-notify'))(
    "feeds systemd's watchdog, and triggers it after a freeze",
    async () => {
      const NOTIFY_SOCKET = join(dir, 'notify');
      const receiver = spawn('python3', ['-c', RECEIVER, NOTIFY_SOCKET]);
      children.push(receiver);
      let messages = '';
      receiver.stdout.on('data', (chunk) => {
        messages += chunk;
      });
      await vi.waitFor(() => expect(messages).toContain('ready'), WAIT);
      startService(STOP, { NOTIFY_SOCKET, WATCHDOG_USEC: '8000000' });
      await vi.waitFor(() => expect(messages).toContain('WATCHDOG=trigger'), WAIT);
      expect(messages).toContain('WATCHDOG=1 WATCHDOG_USEC=8000000\n');
    },
  );
});
