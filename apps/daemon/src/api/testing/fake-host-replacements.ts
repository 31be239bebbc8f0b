/** A fake of host replacement. Any host can be replaced, and its new host joins when the replacement is next read. */
import type { HostReplacement, ReplacedVm } from '@quorate/core/api/host-replacements';
import { AppError } from '@quorate/core/errors/app-error';
import { HostNetworkConfigSchema } from '@quorate/core/hosts/network/config';
import { exampleLink } from '@quorate/core/hosts/network/example-report';
import { mapTakeover, planTakeover } from '@quorate/core/hosts/network/takeover';
import type { ApiServices } from '../../platform/rpc/services';
import type { AddTask } from './fake-operations';

const AT = '2026-01-02T03:04:05.000Z';
const ROLES = { replica: 'voter', isNode: true } as const;
const VMS: ReplacedVm[] = [
  { name: 'db', recovery: 'backup', backedUpAt: AT },
  { name: 'scratch', recovery: 'none', backedUpAt: null },
];

export const fakeHostReplacements = (addTask: AddTask): ApiServices['hostReplacements'] => {
  const bridge = { type: 'bridge', name: 'br0', ports: ['eno1'], addresses: ['10.0.0.12/24'] };
  const config = HostNetworkConfigSchema.parse({ interfaces: [{ type: 'ethernet', name: 'eno1' }, bridge] });
  const network = planTakeover({ config, links: [exampleLink('eno1')] }, [exampleLink('eth0'), exampleLink('eth1')]);
  const replacements = new Map<string, HostReplacement>();
  const update = (name: string, changes: Partial<HostReplacement> = {}): HostReplacement => {
    const found = replacements.get(name);
    if (found === undefined) throw new AppError('NOT_FOUND', { message: `host ${name} has no replacement` });
    return Object.assign(found, found.state === 'waiting' && { state: 'joined' }, changes);
  };
  return {
    list: async () => ({ items: [...replacements.keys()].map((name) => update(name)) }),
    get: async (name) => update(name),
    plan: async (name) => ({ name, ...ROLES, isInProgress: false, vms: VMS, warnings: [] }),
    start: async ({ name }) => {
      const replacement = { name, ...ROLES, state: 'waiting' as const, network, taskId: '0123456789abcdef', vms: VMS };
      replacements.set(name, { ...replacement });
      const joinCommand = `sudo quorated join --invite qri_example --name ${name}`;
      return { replacement, invitation: 'qri_example', expiresAt: AT, joinCommand, installCommand: null };
    },
    finish: async ({ name, restoreVms, nics }) => {
      if (nics !== undefined) mapTakeover(network, nics);
      update(name, {
        state: 'finished',
        network: null,
        vms: VMS.filter(({ recovery }) => !restoreVms || recovery === 'none'),
      });
      return addTask({ kind: 'host.replace', title: `Replacement of ${name}`, group: 'replacement' });
    },
  };
};
