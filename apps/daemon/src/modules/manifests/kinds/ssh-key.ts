import { toSshKey } from '../../vms/ssh-keys/service';
import type { KindHandler } from '../kind-handler';

/** The manifest handler for the caller's saved SSH keys. A key cannot be edited, so a change replaces the key. */
export const sshKeyHandler: KindHandler<'SSHKey'> = {
  readProcedure: 'sshKeys.list',
  list: async ({ services, actor, signal }) =>
    (await services.sshKeys.list(actor, signal)).map(({ name, publicKey, createdBySet }) => ({
      name,
      labels: {},
      description: '',
      createdBySet,
      spec: { publicKey },
    })),
  resolve: ({ name, spec }, { clock }) => ({ publicKey: toSshKey({ name, ...spec }, new Date(clock.now())).publicKey }),
  needsReplacement: ({ changes }) => changes.length > 0,
  create: ({ name, spec }) => [{ procedure: 'sshKeys.create', input: { name, ...spec } }],
  update: () => [],
  remove: ({ name }) => [{ procedure: 'sshKeys.delete', input: { name } }],
};
