import { securityGroupKind } from '@quorate/core/api/security-groups';
import { explainConnection } from '@quorate/core/networks/explain-connection';
import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { compileFilter } from '@quorate/core/networks/network-rules';
import { selectVms } from '@quorate/core/networks/security-groups';
import { parseSecurityRule, type SecurityGroupSpec } from '@quorate/core/networks/security-rules';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import type { ApiServices } from '../../platform/rpc/services';
import { buildResource, createFakeResources } from './fake-resources';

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
  const describe = ({ spec }: { readonly spec: SecurityGroupSpec }) => ({
    spec,
    status: { vms: selectVms(VMS, DEFAULT_PROJECT, spec.selector) },
  });
  const inbound = ['tcp:5432 from app=web', 'tcp:22 from proxy'].map((text) => parseSecurityRule(text, 'inbound'));
  const db = buildResource(
    securityGroupKind,
    { name: 'db' },
    describe({ spec: { selector: 'app=db', inbound, outbound: null } }),
  );
  const groups = createFakeResources(securityGroupKind, { initial: [db], describe });
  return {
    ...groups.service,
    explain: async (input) => {
      const definitions = groups
        .all()
        .map(({ metadata: { fullName, project }, spec }) => ({ name: fullName, project, spec }));
      return explainConnection(input, { vms: VMS, groups: definitions, balancers: [], filter: compileFilter([], []) });
    },
  };
};
