/** The messages of the health checks about a host or a node that does not respond. Part of `message-catalog.ts`. */
import { formatTime, pluralize } from '../text/format';
import { formatList } from './format-list';
import type { HealthCheck } from './health-check';

export type SilentHostFacts = {
  readonly name: string;
  /** When the host stopped responding, in ISO 8601 format. It is null if this replica has never reached the host. */
  readonly since: string | null;
  /** The VMs that should be running on the host. A VM leaves the list when it fails over. */
  readonly vms: readonly { readonly name: string; readonly ha: boolean }[];
};

/** The evidence names more VMs than the title, but must fit into the 4,096 bytes of an ntfy message. */
const MAX_VMS_IN_EVIDENCE = 20;

export const describeHostDown = (host: SilentHostFacts): Omit<HealthCheck, 'code'> => {
  const { name, vms } = host;
  const downVms = `${pluralize(vms.length, 'VM is', 'VMs are')} down: ${formatList(listVms(host))}.`;
  return {
    severity: 'critical',
    title: `Host ${name} is down.${vms.length === 0 ? '' : ` ${downVms}`}`,
    impact: describeImpact(host, 'do not fail over, but keep running if only quorated or the network has failed'),
    evidence: describeEvidence(host),
    remedy: `Check the power and the network of ${name}, and that quorated is running. If the host cannot be repaired, replace it.`,
    subject: name,
  };
};

export const describeNodeNotReady = (host: SilentHostFacts): Omit<HealthCheck, 'code'> => ({
  severity: host.vms.length > 0 ? 'critical' : 'warning',
  title: `Node ${host.name} is not ready.`,
  impact: describeImpact(host, 'may still be running, but cannot be managed'),
  evidence: describeEvidence(host),
  remedy: `Check the log on ${host.name}, and that the node can reach port 8443 on the replicas. If the host no longer runs VMs, run "quorate node delete ${host.name}".`,
  subject: host.name,
});

/** VMs without HA come first, because they need an operator. */
const listVms = ({ vms }: SilentHostFacts): string[] =>
  vms.toSorted((a, b) => Number(a.ha) - Number(b.ha)).map(({ name }) => name);

const describeImpact = ({ vms }: SilentHostFacts, fateWithoutHa: string): string => {
  const formatVms = (ha: boolean) => formatList(vms.filter((vm) => vm.ha === ha).map(({ name }) => name));
  const sentences = [
    formatVms(false) && `VMs without HA (${formatVms(false)}) ${fateWithoutHa}.`,
    formatVms(true) && `HA VMs (${formatVms(true)}) are waiting for a failover.`,
  ];
  return sentences.join(' ').trim() || 'No VM is waiting for this host.';
};

const describeEvidence = (host: SilentHostFacts): string => {
  const since = host.since === null ? 'this replica started' : formatTime(host.since);
  const vms = formatList(listVms(host), MAX_VMS_IN_EVIDENCE);
  return `no response since ${since}${vms && `; VMs: ${vms}`}`;
};
