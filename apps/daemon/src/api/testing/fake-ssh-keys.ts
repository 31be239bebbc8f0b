import type { SshKey } from '@quorate/core/api/cloud-init';
import { toSshKey } from '../../modules/vms/ssh-keys/service';
import type { ApiServices } from '../../platform/rpc/services';

/** Creates an in-memory service for saved SSH keys, in which all callers share one list. */
export const fakeSshKeys = (): ApiServices['sshKeys'] => {
  const keys = new Map<string, SshKey>();
  return {
    list: async () => [...keys.values()],
    create: async (input) => {
      const key = toSshKey(input, new Date());
      keys.set(key.name, key);
      return key;
    },
    remove: async ({ name }) => {
      keys.delete(name);
      return { name };
    },
  };
};
