import { vmKind } from '@quorate/core/api/vms';
import type { QuorateClient } from '../client';

/** Resolves the option `--vm` of a history to the VM's ID, which a rename keeps. Returns undefined without a name. */
export const findVmId = async (client: QuorateClient, name: string | undefined): Promise<string | undefined> => {
  if (name === undefined) return undefined;
  const vm = await client.request(vmKind.resourceSchema, (api, callOptions) =>
    api.vms.get.query({ name }, callOptions),
  );
  return vm.metadata.id;
};
