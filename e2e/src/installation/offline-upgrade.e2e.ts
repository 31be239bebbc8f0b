/** Upgrades a cluster without an apt repository. Each host was installed in another way, and follows the upgrade guide. */
import { mkdirSync, rmSync } from 'node:fs';
import { QUORATE_VERSION } from '@quorate/core/version';
import { expect, it, onTestFinished } from 'vitest';
import { findEtcdVersion } from '../harness/other-etcd';
import { repackDebs, repackWithVersion } from '../harness/packages';
import { testDir } from '../harness/paths';
import type { SystemdHost } from '../harness/systemd-hosts';
import { type Hosts, listMembers, runInstallCommand, WAIT_MS, waitForVoters } from './install-steps';
import { INSTALLATION, startHosts, step, usePackages } from './test-hosts';

type AllHosts = readonly [...Hosts, node: SystemdHost];

const NEXT_VERSION = '90.0.0';
const WAIT = { timeoutMs: 5 * WAIT_MS };
const NEXT_ARCHIVE = '/next/quorate.tar.gz';
const CURRENT_ARCHIVE = '/packages/quorate_*_linux_*.tar.gz';
/** What the package uploads of 0.5.0 left on a host. */
const RETIRED_FILES = [
  '/etc/systemd/system/quorate-install.service',
  '/etc/systemd/system/multi-user.target.wants/quorate-install.service',
  '/usr/lib/quorate-upgrades/current/quorated.mjs',
  '/var/lib/quorate/package/upload',
].join(' ');

const getPackages = usePackages();
const installArchive = (file: string): string =>
  `cd $(mktemp -d -p /root) && tar -xzf ${file} && sh quorate/install.sh`;

const createCluster = async ([packaged, joined, unpacked, node]: AllHosts): Promise<string> => {
  const createToken = async (role = '') => JSON.parse(await packaged.runOrThrow(`quorate host add ${role} --json`));
  await packaged.runOrThrow('dpkg -i /packages/quorate*.deb && systemctl start quorated', WAIT);
  await runInstallCommand(packaged, joined);
  const commands = [
    `tar -C /opt -xzf ${CURRENT_ARCHIVE}`,
    'ln -s /opt/quorate/runtime/bin/* /usr/local/bin/',
    'ln -s /opt/quorate/quorated.mjs /usr/bin/quorated',
    'install -D -m 0600 /dev/null /etc/quorate/quorate.yaml',
    'cp /opt/quorate/quorated.service /opt/quorate/quorate-agent.service /etc/systemd/system/',
    'systemctl daemon-reload',
    `quorated join --name unpacked --invite ${(await createToken()).invitation}`,
  ];
  await unpacked.runOrThrow(commands.join(' && '), WAIT);
  await node.runOrThrow((await createToken('--vms-only')).installCommand.replace(/^sudo /, ''), WAIT);
  await waitForVoters(packaged, 3);
  return 'three replicas and a node';
};

it(
  'upgrades hosts from the packages, the join command and the archive without a repository',
  INSTALLATION,
  async () => {
    const packages = getPackages();
    const next = testDir('offline-upgrade');
    mkdirSync(next, { recursive: true });
    onTestFinished(() => rmSync(next, { recursive: true, force: true }));
    const { dir: etcdDir, version: etcdVersion } = findEtcdVersion('3.7');
    await repackDebs(packages, { version: NEXT_VERSION, to: next, etcdDir });
    await repackWithVersion(packages, { version: NEXT_VERSION, to: `${next}/quorate.tar.gz`, etcdDir });
    const hosts = (await startHosts(4, { packages, volumes: [`${next}:/next:ro`] })) as AllHosts;
    const [packaged, joined, unpacked, node] = hosts;
    await step('install', () => createCluster(hosts));
    for (const host of [packaged, joined])
      await host.runOrThrow(`for file in ${RETIRED_FILES}; do install -D /dev/null $file; done`);

    await step('an upgrade is rejected until every replica has the release', async () => {
      await packaged.runOrThrow('apt-get install -y --no-install-recommends /next/quorate*.deb', WAIT);
      const { stderr } = await packaged.run('quorate cluster upgrade --yes', WAIT);
      expect(stderr).toContain(`has Quorate ${QUORATE_VERSION} installed`);
      return stderr;
    });
    await step('installing restarts no replica, and a node stays a node', async () => {
      await unpacked.runOrThrow(`tar -C /opt -xzf ${NEXT_ARCHIVE}`, WAIT);
      await node.runOrThrow(`${installArchive(NEXT_ARCHIVE)} && ! systemctl is-enabled quorated`, WAIT);
      const output = await joined.runOrThrow(installArchive(NEXT_ARCHIVE), WAIT);
      const listNodes = () => packaged.runOrThrow('quorate node list --json');
      await expect.poll(listNodes, { timeout: WAIT_MS, interval: 1_000 }).toContain(NEXT_VERSION);
      expect(await listMembers(packaged)).toMatchObject(Array(3).fill({ quorateVersion: QUORATE_VERSION }));
      return output;
    });
    await step('upgrade', () => packaged.runOrThrow('quorate cluster upgrade --yes', WAIT));
    await expect
      .poll(() => listMembers(packaged), { timeout: WAIT_MS })
      .toMatchObject(Array(3).fill({ quorateVersion: NEXT_VERSION, etcdVersion }));
    for (const host of [packaged, joined]) expect((await host.run(`ls ${RETIRED_FILES}`)).stdout).toBe('');

    await step('an archive whose etcd cannot read the data changes nothing', async () => {
      const { code, stderr } = await joined.run(installArchive(CURRENT_ARCHIVE), WAIT);
      expect({ code, stderr }).toEqual({ code: 69, stderr: expect.stringContaining('cannot read its data') });
      expect(await joined.runOrThrow('quorated --version')).toContain(NEXT_VERSION);
      return stderr;
    });
  },
);
