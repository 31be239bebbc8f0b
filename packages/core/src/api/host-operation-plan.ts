/** Evaluates the plan of a maintenance, a reboot, an update or an upgrade, for the daemon and for its clients. */

import { AppError } from '../errors/app-error';
import { describeUpdates } from '../hosts/updates';
import { listDowntime } from '../vms/downtime';
import type { HostOperationKind, HostOperationPlan, PlannedHost } from './host-operations';

/** Returns the error with which the operation is rejected whatever the user accepts, or null if it can start. */
export const findPlanRejection = ({ kind, hosts }: HostOperationPlan): AppError | null => {
  const blocked = hosts.find(({ blockers }) => blockers.length > 0);
  if (blocked !== undefined)
    return new AppError('NOT_SAFE', {
      message: `${kind === 'upgrade' ? 'the upgrade cannot start' : `${blocked.name} cannot be taken out of service`}. ${blocked.blockers.join(' ')}`,
      hint: 'Fix the cause, and retry. Nothing was changed.',
      data: { reasons: blocked.blockers },
    });
  if (hosts.some(({ skipReason }) => skipReason === null)) return null;
  return new AppError('HOST_NOT_MANAGED', { message: `no host can be updated: ${hosts[0]?.skipReason}` });
};

/** Returns the fields of the request that accept the downtime of the plan. */
export const getRequiredConsent = ({ hosts }: Pick<HostOperationPlan, 'hosts'>) => ({
  confirmed: listDowntime(hosts.flatMap(({ vms }) => vms)),
  allowQuorumLoss: hosts.some(({ losesQuorum }) => losesQuorum),
});

/** Lists what the user should know about a host that is not skipped, apart from the plans of its VMs. */
export const describePlannedHost = (host: PlannedHost, kind: HostOperationKind): string[] => {
  const { blockers, warnings, losesQuorum, vms, updates } = host;
  return [
    ...blockers,
    ...warnings.map((warning) => `Warning: ${warning}`),
    ...(kind === 'update' && updates ? [`Updates at the last check: ${describeUpdates(updates, null)}.`] : []),
    ...(losesQuorum
      ? ['The cluster has no quorum while this host is down. The API is unavailable until it is back.']
      : []),
    ...(kind !== 'upgrade' && vms.length === 0 && blockers.length === 0 ? ['No VMs run on this host.'] : []),
  ];
};
