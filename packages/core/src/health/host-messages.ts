/** The messages of the health checks about the hosts' operating systems. Part of `message-catalog.ts`. */
import { describeFirst, type HostFacts } from './compute-messages';
import type { HealthCheck } from './health-check';

const nameHosts = (items: readonly { readonly host: string }[]): string => {
  const { size } = new Set(items.map(({ host }) => host));
  return size === 1 ? `host ${items[0]?.host}` : `${size} hosts`;
};

export const hostMessages = {
  HOST_SERVICE_FAILED: (hosts) => ({
    severity: 'warning',
    title: `The host service does not work on ${nameHosts(hosts)}.`,
    impact: 'Quorate cannot manage or monitor the operating system of the host. VMs and the replica are not affected.',
    evidence: describeFirst(hosts, ({ host, reason }) => `${host}: ${reason}`),
    remedy: 'On the host, run "systemctl status quorate-host" and "journalctl -u quorate-host", and fix the cause.',
    subject: null,
  }),
} satisfies { [Code in keyof HostFacts]: (facts: HostFacts[Code]) => Omit<HealthCheck, 'code'> };
