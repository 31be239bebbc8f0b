import type { Warning } from '@quorate/core/api/warnings';
import { listCopyWarnings } from '@quorate/core/descriptions/copy-warnings';
import type { Labels } from '@quorate/core/resources/metadata';
import type { VmSpec } from '@quorate/core/vms/vm';
import { createLoadBalancersStore } from '../../resources/definitions/load-balancer';
import { createSecurityGroupsStore } from '../../resources/definitions/security-group';
import { createPoliciesStore } from '../../resources/definitions/vm-backup-policy';
import type { VmsDeps } from '../state/deps';

type PlannedCopy = { readonly spec: VmSpec; readonly labels: Labels | undefined; readonly originalName: string };

/** Returns the warnings for a new clone or restored copy, which name the selectors that match its labels. */
export const readCopyWarnings = async (
  { resources }: VmsDeps,
  { spec, labels = {}, originalName }: PlannedCopy,
  signal: AbortSignal,
): Promise<Warning[]> => {
  const [balancers, groups, policies] = await Promise.all([
    createLoadBalancersStore(resources).read(signal),
    createSecurityGroupsStore(resources).read(signal),
    createPoliciesStore(resources).read(signal),
  ]);
  const { name, project, nics, isolated = false } = spec;
  const networks = nics.map(({ network }) => network);
  const allowedAddresses = nics.flatMap((nic) => nic.allowedAddresses ?? []);
  return listCopyWarnings(
    { name, project, labels, networks, isolated, allowedAddresses, originalName },
    {
      loadBalancers: balancers.all().map(({ value }) => value),
      securityGroups: groups.all().map(({ value }) => value),
      backupPolicies: policies.all().map(({ value }) => value),
    },
  );
};
