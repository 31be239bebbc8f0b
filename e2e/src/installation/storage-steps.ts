/** The steps that the drills of replicated storage share on Ceph 18 and Ceph 20. */

import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { MIB } from '@quorate/core/units';
import { expect } from 'vitest';
import { toDiskOptions } from '../harness/replicated-storage';
import type { SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { findLongestGapMs, getVmsDir, WRITE_PAUSE_SECONDS, WRITER_DISK_BYTES, WRITER_SCRIPT } from './block-writers';
import { createApi, type Member, POLL, type StorageCluster, WAIT } from './storage-cluster';
import { log } from './test-hosts';

export const LINUX = '--image tiny-linux --memory 128M';
/** This VM boots immediately, so it shows how long a failover takes without the boot of a guest. */
const TINY = 'tiny';
export const TINY_OPTIONS = '--image tiny --memory 16M';

export const formatSeconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`;

/** Returns the options with which a storage command erases the disks, which are given as HOST:ID. */
export const selectDisks = async (
  cluster: StorageCluster,
  command: string,
  disks: readonly string[],
): Promise<string> =>
  waitFor(async () => toDiskOptions(await cluster.api.quorate(`storage ${command} --dry-run --json`), disks), {
    ...WAIT,
    description: `the disks ${disks.join(', ')} to be available`,
  });

/** Live-migrates a VM to a member, unless it runs there. */
export const placeVm = async (cluster: StorageCluster, vm: string, { name }: Member): Promise<void> => {
  await expect.poll(() => cluster.api.query('nodes.get', { name }), POLL).toMatchObject({ status: { state: 'ready' } });
  await expect.poll(() => cluster.api.readVm(vm), POLL).toMatchObject({ status: { state: 'running', task: null } });
  if ((await cluster.api.readVm(vm)).status.node !== name)
    await cluster.api.quorate(`vm migrate ${vm} ${name} --live-only`);
};

/** Lets the tiny guest write on a host. Returns false if the VM does not run there yet, or has not booted. */
const writeInTinyGuest = async (host: SystemdHost, vmId: string): Promise<boolean> => {
  // A Unix socket path is limited to 107 bytes.
  const fd = openSync(path.join(getVmsDir(host), vmId), 'r');
  const socket = connect(`/proc/self/fd/${fd}/serial.sock`);
  try {
    await once(socket, 'connect');
    // The guest loses the input that arrives before it has booted. Once it has responded, its write may be slow.
    socket.setTimeout(300, () => socket.end()).write('CW');
    let output = '';
    for await (const chunk of socket) {
      output += chunk;
      if (output.includes('count')) socket.setTimeout(WAIT.timeoutMs);
      if (/disk \d/.test(output)) return true;
    }
    return false;
  } finally {
    socket.destroy();
    closeSync(fd);
  }
};

/** Waits until a tiny guest has written to its disk on one of the members. */
export const waitForTinyWrite = async (members: readonly Member[], vmId: string): Promise<void> => {
  const hasWritten = async () => {
    const results = await Promise.all(members.map(({ host }) => writeInTinyGuest(host, vmId).catch(() => false)));
    return results.includes(true);
  };
  await waitFor(hasWritten, { ...WAIT, everyMs: 100, description: 'the tiny guest to write on another host' });
};

/** Keeps a host faulty until its VMs write elsewhere and the storage is degraded. Returns the measured times. */
export const failOver = async (
  cluster: StorageCluster,
  victim: Member,
  setFault: (isFaulty: boolean) => Promise<void>,
): Promise<string> => {
  const { writes, members } = cluster;
  const survivors = members.filter((member) => member !== victim);
  const survivingWriters = survivors.map(({ writer }) => writer);
  for (const member of members) await placeVm(cluster, member.writer, member);
  await placeVm(cluster, TINY, victim);
  await cluster.waitForWrites();
  const { id } = (await cluster.api.readVm(TINY)).metadata;
  const [boot, ...survivingBoots] = [victim.writer, ...survivingWriters].map((vm) => writes.list(vm).at(-1)?.boot);

  await setFault(true);
  const sinceMs = performance.now();
  const poll = { ...WAIT, everyMs: 200 };
  await waitForTinyWrite(survivors, id);
  const tinyMs = performance.now() - sinceMs;
  const { seenAtMs } = await waitFor(
    () => writes.list(victim.writer).find((write) => write.seenAtMs > sinceMs && write.boot !== boot),
    { ...poll, description: `${victim.writer} to write on another host` },
  );
  await cluster.waitForWrites();
  const stallMs = Math.max(...survivingWriters.map((vm) => findLongestGapMs(writes.list(vm), sinceMs)));
  await expect.poll(createApi((survivors[0] as Member).host).readStorage, POLL).toMatchObject({ health: 'degraded' });
  expect(survivingWriters.map((vm) => writes.list(vm).at(-1)?.boot)).toEqual(survivingBoots);
  await setFault(false);
  return (
    `surviving guests stalled for up to ${formatSeconds(stallMs - WRITE_PAUSE_SECONDS * 1_000)}, the tiny guest wrote ` +
    `again after ${formatSeconds(tinyMs)}, and the Linux guest after ${formatSeconds(seenAtMs - sinceMs)}`
  );
};

/** Enables the storage with further `options` for `storage enable`, and creates the guests. */
export const setUpStorage = async (cluster: StorageCluster, options = ''): Promise<void> => {
  const { quorate } = cluster.api;
  for (const { host } of cluster.members) expect(await host.runOrThrow('command -v ceph-osd rbd || true')).toBe('');
  log(
    await quorate(`storage enable ${await selectDisks(cluster, `enable ${options}`, cluster.listDisks())} ${options}`),
  );
  await cluster.waitUntilHealthy();

  await quorate('image create tiny-linux --file /tiny-linux.qcow2');
  await cluster.members[0].host.write('/root/writer', WRITER_SCRIPT);
  for (const { name, writer } of cluster.members)
    await quorate(
      `vm create ${writer} ${LINUX} --disk ${WRITER_DISK_BYTES / MIB}M --node ${name} --user-data /root/writer`,
    );
  await quorate(`vm create ${TINY} ${TINY_OPTIONS}`);
  for (const vm of [TINY, ...cluster.members.map(({ writer }) => writer)])
    expect(await cluster.api.readVm(vm)).toMatchObject({
      spec: { ha: true },
      status: { disks: [{ pool: 'replicated' }] },
    });
};
