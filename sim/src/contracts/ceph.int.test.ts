/** Runs the contract of the simulator's Ceph model against a real Ceph of child processes. */
import { existsSync, readdirSync } from 'node:fs';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ProcessCephHost, startProcessCephHost } from '@quorate/host/service/ceph/process-host';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type CephHost, type CephSubject, cephContract } from './ceph';

const hasCeph = ['ceph-mon', 'ceph-mgr', 'ceph-osd', 'rbd'].every((name) => existsSync(`/usr/bin/${name}`));
const POLL = { timeout: 150_000, interval: 700 };

describe.skipIf(!hasCeph)('the contract of Ceph', { timeout: 400_000 }, () => {
  const started: ProcessCephHost[] = [];
  let root = '';
  let subject: CephSubject;

  const startHost = async (number: number): Promise<CephHost> => {
    const name = `host-${number}`;
    const dir = join(root, name);
    const address = `127.68.0.${number + 1}`;
    const host = await startProcessCephHost({ dir, address, diskCount: 2, diskBytes: 2 ** 31 });
    started.push(host);
    return { ...host, name, address, run: (work) => work() };
  };

  const signalOsds = async (signal: NodeJS.Signals): Promise<void> => {
    for (const pid of readdirSync('/proc').map(Number).filter(Boolean)) {
      const command = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '');
      if (command.startsWith('ceph-osd') && command.includes(root)) process.kill(pid, signal);
    }
  };

  beforeAll(async () => {
    root = await mkdtemp(join(tmpdir(), 'quorate-ceph-'));
    subject = {
      hosts: [await startHost(0), await startHost(1), await startHost(2)],
      signalOsds,
      until: (message, isMet) => expect.poll(isMet, { ...POLL, message }).toBe(true),
    };
  });
  afterAll(async () => {
    await Promise.all(started.map((host) => host.close()));
    await rm(root, { recursive: true, force: true });
  });

  for (const [title, run] of Object.entries(cephContract)) it(title, () => run(subject));
});
