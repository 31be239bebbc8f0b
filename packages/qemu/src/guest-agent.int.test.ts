// Tests the client against the real `qemu-ga`, which runs on this host with only its read-only commands enabled.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import * as z from 'zod';
import { withGuestAgent } from './guest-agent';
import { connectSocket } from './sockets';

const PROGRAM = '/usr/sbin/qemu-ga';
const READ_ONLY_COMMANDS = ['guest-sync-delimited', 'guest-get-time', 'guest-network-get-interfaces'];
const { signal } = new AbortController();

if (!existsSync(PROGRAM))
  process.stderr.write('The tests with the real guest agent are skipped (apt install qemu-guest-agent).\n');

const startRealAgent = async (): Promise<string> => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-qga-'));
  const path = join(dir, 'qga.sock');
  const commands = execFileSync(PROGRAM, ['-b', 'help'], { encoding: 'utf8' }).match(/^guest-\S+/gm) ?? [];
  expect(commands).toEqual(expect.arrayContaining(['guest-fsfreeze-freeze', 'guest-set-time']));
  const blocked = commands.filter((command) => !READ_ONLY_COMMANDS.includes(command)).join(',');
  const args = ['-m', 'unix-listen', '-p', path, '-t', dir, '-f', join(dir, 'pid'), '-b', blocked];
  const child = spawn(PROGRAM, args, { stdio: 'ignore' });
  onTestFinished(() => {
    child.kill('SIGKILL');
    rmSync(dir, { recursive: true, force: true });
  });
  await expect.poll(() => connectSocket(path).then((socket) => socket.destroy().destroyed)).toBe(true);
  return path;
};

describe.skipIf(!existsSync(PROGRAM))('the client of the guest agent', () => {
  it('runs commands after an earlier client left half a command behind', async () => {
    const path = await startRealAgent();
    await once((await connectSocket(path)).end('{"execute":"guest-get-ti').resume(), 'close');

    await withGuestAgent(path, signal, async (run) => {
      expect((await run('guest-get-time', z.number())) / 1e6).toBeCloseTo(Date.now(), -6);
      const interfaces = await run('guest-network-get-interfaces', z.array(z.object({ name: z.string() })));
      expect(interfaces).toContainEqual({ name: 'lo' });
    });
  });

  it('reports a blocked command and a response of the wrong type, and continues afterward', async () => {
    await withGuestAgent(await startRealAgent(), signal, async (run) => {
      await expect(run('guest-get-host-name', z.unknown())).rejects.toMatchObject({ code: 'UNSUPPORTED' });
      await expect(run('guest-get-time', z.string())).rejects.toMatchObject({ code: 'QEMU_FAILED' });
      expect(await run('guest-get-time', z.number())).toBeGreaterThan(0);
    });
  });
});
