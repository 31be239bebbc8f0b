import type { PublishedFacts } from '@quorate/core/health/catalog';
import { listDegradedMirrors } from '@quorate/core/hosts/disks';
import { findNetworkProblems } from '@quorate/core/hosts/network/drift';
import type { HostRecord } from '../../nodes/host-service/reports';

/** Derives the facts of the health checks from the records of the hosts that are online. */
export const findHostProblems = (records: readonly HostRecord[]): Partial<PublishedFacts> => ({
  HOST_SERVICE_FAILED: records.flatMap(({ name, problem, report }) => {
    if (problem !== null) return problem.isFailure ? [{ host: name, reason: problem.message }] : [];
    return report?.disks.problem ? [{ host: name, reason: `cannot read the disks: ${report.disks.problem}` }] : [];
  }),
  HOST_NETWORK_DEGRADED: records.flatMap(({ name, report }) =>
    (report ? findNetworkProblems(report.network) : []).map((reason) => ({ host: name, reason })),
  ),
  HOST_DISK_FAILING: records.flatMap(({ name, report }) =>
    (report?.disks.disks ?? []).flatMap(({ id, smart: { status, reasons } }) =>
      reasons.length > 0 ? [{ host: name, disk: id, isFailing: status === 'failing', reasons }] : [],
    ),
  ),
  HOST_MIRROR_DEGRADED: records.flatMap(({ name, report }) =>
    (report ? listDegradedMirrors(report.disks) : []).map((mirror) => ({ host: name, ...mirror })),
  ),
});
