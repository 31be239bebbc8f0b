/** Follows docs/getting-started/three-servers.md on three blank hosts, up to the loss of the protected VM's host. */
import path from 'node:path';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { expect, it } from 'vitest';
import { repoRoot } from '../harness/paths';
import { toDiskOptions } from '../harness/replicated-storage';
import { INSTALL } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { ADMINISTRATOR } from './dashboard';
import type { Hosts } from './install-steps';
import { createApi, POLL, SKIP_LVM_SCAN, WAIT } from './storage-cluster';
import { INSTALLATION, startHosts, step, usePackages } from './test-hosts';

const getPackages = usePackages();
const lastLine = (text: string): string => text.trim().split('\n').at(-1) ?? '';

it('needs eight commands for a VM that survives the loss of its host', INSTALLATION, async () => {
  const hosts = (await startHosts(3, {
    suite: 'trixie',
    packages: getPackages(),
    areNodes: true,
    hasCephPackages: true,
    diskSizes: [3 * 2 ** 30],
    volumes: [`${path.join(repoRoot(), '.quorate/tools/tiny-linux.qcow2')}:/tiny-linux.qcow2:ro`],
  })) as Hosts;
  const [first, ...others] = hosts;
  const { quorate, readVm } = createApi(first);
  // The test hosts are containers, on which a new host would not enable VMs.
  for (const host of hosts)
    await host.runOrThrow(`${SKIP_LVM_SCAN} && ln -s /bin/false /usr/local/bin/systemd-detect-virt`);

  await step('1. install the packages', async () => lastLine(await first.runOrThrow(INSTALL, WAIT)));
  await step('2. create the cluster', () =>
    first.runOrThrow(`echo '${ADMINISTRATOR.password}' | quorated init --user ada --password-stdin`, WAIT),
  );
  const { installCommand } = CreateJoinTokenOutputSchema.parse(JSON.parse(await quorate('host add --count 2 --json')));
  for (const host of others)
    await step(`4, 5. join ${host.name}`, () =>
      host.runOrThrow(installCommand?.replace(/^sudo /, '') ?? 'false', WAIT),
    );
  await step('6. enable replicated storage', async () => {
    // A user chooses the disks from a list and confirms, which a script does with options.
    const disks = hosts.map((host) => `${host.name}:${host.disks[0]?.id}`);
    const options = await waitFor(async () => toDiskOptions(await quorate('storage enable --dry-run --json'), disks), {
      ...WAIT,
      description: 'the empty disks to be listed',
    });
    return quorate(`storage enable ${options}`);
  });
  // The hosts cannot download Debian's image.
  await quorate('image create tiny-linux --file /tiny-linux.qcow2');
  await step('7. create a VM', () => quorate('vm create web --image tiny-linux --memory 128M'));
  await step('8. protect it', () => quorate('vm protect web --yes'));
  const { spec, status } = await readVm('web');
  expect(spec.ha).toBeTruthy();
  expect(await quorate('backup list')).toMatch(/web .* passed/);

  await step('the VM returns after a power cut', async () => {
    await hosts.find((host) => host.name === status.node)?.powerCut();
    const survivor = createApi(hosts.find((host) => host.name !== status.node) ?? first);
    const runsElsewhere = async () => {
      const { state, node } = (await survivor.readVm('web')).status;
      return state === 'running' && node !== status.node;
    };
    await expect.poll(runsElsewhere, POLL).toBe(true);
    return survivor.quorate('status || true');
  });
});
