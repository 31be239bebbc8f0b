import type { CreateSecurityGroupInput, SecurityGroup } from '@quorate/core/api/security-groups';
import { explainConnection } from '@quorate/core/compute/explain-connection';
import { DEFAULT_NETWORK } from '@quorate/core/compute/network';
import { compileFilter } from '@quorate/core/compute/network-rules';
import { selectVms } from '@quorate/core/compute/security-groups';
import { parseSecurityRule } from '@quorate/core/compute/security-rules';
import { AppError } from '@quorate/core/errors/app-error';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import type { ApiServices } from '../../platform/rpc/services';

const VMS = Object.entries({ web1: 'web', db1: 'db', logs: 'logs' }).map(([name, app], index) => ({
  name,
  node: 'quorate-0',
  project: DEFAULT_PROJECT,
  labels: { app },
  nics: [{ network: DEFAULT_NETWORK, mac: `52:54:00:00:00:0${index}`, address: `10.92.0.${index + 3}`, forwards: [] }],
  warning: name === 'logs' ? 'The rules are not enforced until you run "quorate vm reboot logs".' : null,
}));

/** Creates an in-memory service for security groups. It starts with the group `db`, which admits web1 to db1. */
export const fakeSecurityGroups = (): ApiServices['securityGroups'] => {
  const groups = new Map<string, SecurityGroup>();
  const get = (name: string): SecurityGroup => {
    const group = groups.get(name);
    if (group === undefined) throw new AppError('NOT_FOUND', { message: `security group ${name} does not exist` });
    return group;
  };
  const save = ({ name, spec, labels = {}, description = '' }: CreateSecurityGroupInput): SecurityGroup => {
    const vms = selectVms(VMS, DEFAULT_PROJECT, spec.selector);
    const created = { createdAt: '2026-01-01T00:00:00.000Z', createdBy: 'admin' };
    groups.set(name, { name, spec, labels, description, resourceVersion: '1', vms, ...created });
    return get(name);
  };
  const inbound = ['tcp:5432 from app=web', 'tcp:22 from proxy'].map((text) => parseSecurityRule(text, 'inbound'));
  save({ name: 'db', spec: { selector: 'app=db', inbound, outbound: null } });
  return {
    list: async () => [...groups.values()],
    get: async (name) => get(name),
    create: async (input) => save(input),
    update: async (input) => save({ ...get(input.name), ...input }),
    remove: async (name) => {
      groups.delete(get(name).name);
      return { name };
    },
    explain: async (input) => {
      const definitions = [...groups.values()].map((group) => ({ ...group, project: DEFAULT_PROJECT }));
      return explainConnection(input, { vms: VMS, groups: definitions, balancers: [], filter: compileFilter([], []) });
    },
  };
};
