/** A FUSE mount that hangs on request, as an NFS mount does while its server is down. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';

export const canHangMounts = process.getuid?.() === 0 && ['/usr/bin/bindfs', '/dev/fuse'].every(existsSync);

/** Mounts the directory `${path}.data` at `path`. The caller must call `remove`, which also works during a hang. */
export const createHangingMount = async (path: string) => {
  const source = `${path}.data`;
  for (const dir of [path, source]) mkdirSync(dir, { recursive: true });
  const command = ['bindfs', '-f', '-o', 'attr_timeout=0,entry_timeout=0', source, path];
  const server = spawn('setpriv', ['--pdeathsig=KILL', ...command], { stdio: 'ignore' });
  const exited = once(server, 'exit');
  while (!readFileSync('/proc/self/mounts', 'utf8').includes(` ${path} fuse`)) {
    if (server.exitCode !== null) throw new Error(`bindfs could not mount ${path}`);
    await delay(10);
  }
  const detach = (): void => void spawnSync('umount', ['--lazy', '--no-canonicalize', path]);
  return {
    path,
    source,
    detach,
    hang: (): void => void server.kill('SIGSTOP'),
    resume: (): void => void server.kill('SIGCONT'),
    remove: async (): Promise<void> => {
      server.kill('SIGKILL');
      await exited;
      detach();
    },
  };
};
export type HangingMount = Awaited<ReturnType<typeof createHangingMount>>;
