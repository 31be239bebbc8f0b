/** The messages of the health checks about the hosts' operating systems. Part of `message-catalog.ts`. */
import { describeFirst, type HostFacts } from './compute-messages';
import type { HealthCheck } from './health-check';

const nameHosts = (items: readonly { readonly host: string }[]): string => {
  const { size } = new Set(items.map(({ host }) => host));
  return size === 1 ? `host ${items[0]?.host}` : `${size} hosts`;
};

export const hostMessages = {
  HOST_OPERATION_FAILED: (hosts) => ({
    severity: 'warning',
    title: `The maintenance, reboot or update of ${nameHosts(hosts)} has stopped.`,
    impact: 'The host may be down or drained, and no other host can be changed until the operation has ended.',
    evidence: describeFirst(hosts, ({ step, reason }) => `Failed while ${step}: ${reason}`),
    remedy:
      'Run "quorate host status" to see the error and the log. Fix the cause and run "quorate host resume", or run "quorate host cancel" to return the host to service.',
    subject: null,
  }),
  HOST_SERVICE_FAILED: (hosts) => ({
    severity: 'warning',
    title: `The host service does not work on ${nameHosts(hosts)}.`,
    impact: 'Quorate cannot manage or monitor the operating system of the host. VMs and the replica are not affected.',
    evidence: describeFirst(hosts, ({ host, reason }) => `${host}: ${reason}`),
    remedy: 'On the host, run "systemctl status quorate-host" and "journalctl -u quorate-host", and fix the cause.',
    subject: null,
  }),
} satisfies { [Code in keyof HostFacts]: (facts: HostFacts[Code]) => Omit<HealthCheck, 'code'> };
