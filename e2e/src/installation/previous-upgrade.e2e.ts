/**
 * Creates a cluster with the packages of 0.5.0 on three Debian 13 hosts, and upgrades it as docs/guides/upgrade.md
 * describes. The packages are built from the Git history.
 */

import { existsSync } from 'node:fs';
import path from 'node:path';
import { MIB } from '@quorate/core/units';
import { QUORATE_VERSION } from '@quorate/core/version';
import { expect, it, onTestFinished } from 'vitest';
import { PREVIOUS_RELEASE, prepareBuild } from '../bench/builds';
import { runOrThrow } from '../harness/systemd-images';
import { waitFor } from '../harness/wait-for';
import { WRITER_DISK_BYTES, WRITER_SCRIPT } from './block-writers';
import { copyPackages, runOnEach, waitForNodes } from './ha-cluster';
import { createStorageCluster, installCluster, type Member, POLL, WAIT } from './storage-cluster';
import { LINUX, placeVm, selectDisks, TINY_OPTIONS, waitForTinyWrite } from './storage-steps';
import { INSTALLATION, log, step, usePackages } from './test-hosts';

const CREDENTIALS = { userName: 'grace', password: 'a password of version 0.5.0' };
const LIST_CEPH_USERS = "ceph --conf /var/lib/quorate-ceph/ceph.conf auth ls | grep '^client\\.'";

const getPackages = usePackages();

const buildPreviousPackages = async (): Promise<string> => {
  const { root } = await prepareBuild(PREVIOUS_RELEASE, log);
  const dir = path.join(root, '.quorate/packages');
  if (!existsSync(path.join(dir, 'SHA256SUMS')))
    await runOrThrow([process.execPath, path.join(root, 'scripts/package.mjs')], { timeoutMs: INSTALLATION.timeout });
  return dir;
};

it('keeps the VMs, users and backups of 0.5.0', INSTALLATION, async () => {
  const cluster = await createStorageCluster(await buildPreviousPackages(), { hasBlankHost: false });
  const { members } = cluster;
  const { quorate } = cluster.api;
  const [{ host: first }] = members;
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') await cluster.printLogs().catch(() => undefined);
    await cluster.close();
  }, WAIT.timeoutMs);
  const readJson = async (command: string) => JSON.parse(await quorate(`${command} --json`));
  const listCephUsers = async () => (await first.runOrThrow(LIST_CEPH_USERS, WAIT)).split('\n');

  await step('create a cluster with 0.5.0', async () => {
    await installCluster(members, 'cluster join-token create');
    await quorate(`storage enable ${await selectDisks(cluster, 'enable', cluster.listDisks())}`);
    await quorate('image create tiny-linux --file /tiny-linux.qcow2');
    await first.write('/root/writer', WRITER_SCRIPT);
    for (const { name, writer } of members)
      await quorate(
        `vm create ${writer} ${LINUX} --disk ${WRITER_DISK_BYTES / MIB}M --node ${name} --user-data /root/writer`,
      );
    await quorate(`vm create tiny ${TINY_OPTIONS}`);
    await quorate('vm backup create tiny --to node');
    await quorate(`user create ${CREDENTIALS.userName} --role viewer --password-stdin <<E\n${CREDENTIALS.password}\nE`);
    await quorate('backup create --wait');
    await cluster.waitForWrites();
    expect(await listCephUsers()).toContain('client.quorate');
    return quorate('--version');
  });
  const [vmBackup] = (await readJson('vm backup list tiny')).backups;
  const [clusterBackup] = (await readJson('backup list')).snapshots;

  await step('upgrade', async () => {
    await quorate('ha suspend');
    copyPackages(members, getPackages());
    await runOnEach(members, 'systemctl stop quorated');
    await runOnEach(members, 'dpkg -i /root/packages/*.deb');
    await runOnEach(members, 'systemctl start quorated');
    await waitForNodes(cluster);
    await quorate('cluster ha --resume');
    expect(await quorate('--version')).toContain(QUORATE_VERSION);
    return cluster.verify();
  });
  await step('sign in, and use the backups', async () => {
    const request = `--json '${JSON.stringify(CREDENTIALS)}' https://${first.address}:8080/v1/session`;
    await first.runOrThrow(`curl --silent --insecure --fail-with-body ${request}`);
    await quorate(`cluster backup verify ${clusterBackup.name} --wait`);
    await waitFor(() => quorate(`restore ${vmBackup.id} --name restored --start`), {
      ...WAIT,
      description: 'a restore',
    });
    await waitForTinyWrite(members, (await cluster.api.readVm('restored')).metadata.id);
    return 'the restored guest writes';
  });
  await step('migrate every VM, which retires the shared Ceph key', async () => {
    expect(await listCephUsers()).toContain('client.quorate');
    for (const vm of ['tiny', ...members.map(({ writer }) => writer)]) {
      const { node } = (await cluster.api.readVm(vm)).status;
      const index = members.findIndex(({ name }) => name === node);
      await placeVm(cluster, vm, members[(index + 1) % members.length] as Member);
    }
    await expect.poll(listCephUsers, POLL).not.toContain('client.quorate');
    return cluster.verify();
  });
  const countBoots = ({ writer }: Member) => new Set(cluster.writes.list(writer).map(({ boot }) => boot)).size;
  expect(members.map(countBoots)).toEqual([1, 1, 1]);
  log((await first.run('quorate status')).stdout);
});
