/** Creates the cluster and the resources that the forms for VMs, storage and networks need. */

import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, type Page } from '@playwright/test';
import { ADMINISTRATOR, readPassword } from '../../harness/administrator';
import type { Cluster } from '../../harness/cluster';
import type { Replica } from '../../harness/replica';
import { expectSuccess } from '../../harness/run-command';
import { type NewVmSpec, TINY_GUEST, toNewVm } from '../../harness/vm-requests';
import { createSignInPage } from '../../pages/sign-in-page';
import { mutateAndWait } from '../../pages/submit-form';

/** The name of the only replica, which is also the only node. */
export const NODE = 'quorate-0';
export const SSH_KEY = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f ada@laptop';

export const waitForNode = (replica: Replica): Promise<void> =>
  expect
    .poll(() => replica.query('nodes.get', { name: NODE }).catch(String), { timeout: 90_000 })
    .toMatchObject({ status: { state: 'ready' } });

/** Starts the replica, waits for its node, and signs in as the administrator. */
export const startAndSignIn = async (page: Page, cluster: Cluster): Promise<Replica> => {
  const replica = await cluster.bootstrap();
  await waitForNode(replica);
  await createSignInPage(page).signIn(replica.publicUrl, { name: ADMINISTRATOR, password: readPassword(replica) });
  await page.getByRole('button', { name: 'Account:' }).waitFor();
  return replica;
};

/** Creates a VM from the image `tiny`. Unless `spec` says otherwise, the VM is stopped and has no NIC. */
export const createVm = (replica: Replica, name: string, spec: Partial<NewVmSpec> = {}) =>
  mutateAndWait(replica, 'vms.create', toNewVm(name, { ...TINY_GUEST, powerState: 'stopped', nics: [], ...spec }));

export const createPoolDirectory = (replica: Replica, name: string): string => {
  const dir = path.join(replica.dir, `pool-${name}`);
  mkdirSync(dir, { recursive: true });
  return dir;
};

export const createPool = (replica: Replica, name: string) =>
  mutateAndWait(replica, 'pools.create', {
    metadata: { name },
    spec: { nodes: [NODE], path: createPoolDirectory(replica, name) },
  });

/** Creates an image that has the signature of an ISO 9660 file system, but no files. */
export const createIsoImage = async (replica: Replica, name: string): Promise<undefined> => {
  const file = path.join(replica.dir, `${name}.iso`);
  const content = Buffer.alloc(2 ** 20);
  content.write('\x01CD001\x01', 16 * 2_048);
  content.write(name, 20 * 2_048);
  writeFileSync(file, content);
  expectSuccess(`the upload of ${name}`, await replica.quorate(['file', 'put', file, '--name', name]));
  await mutateAndWait(replica, 'images.create', { metadata: { name }, spec: { file: name } });
};
