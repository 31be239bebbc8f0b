/** The messages of the health checks about a replica's IP address and the virtual IP. Part of `message-catalog.ts`. */

import { formatList } from './format-list';
import type { HealthCheck } from './health-check';

export type AddressFacts = {
  /** `others` lists the names of the other replicas. */
  ADDRESS_CHANGED: {
    readonly name: string;
    readonly from: string;
    readonly to: string;
    readonly others: readonly string[];
  };
  ADDRESS_MISSING: { readonly name: string; readonly formerUrl: string | null; readonly isAlone: boolean };
  ADDRESS_REFUSED: { readonly name: string; readonly url: string; readonly reason: string };
  VIRTUAL_IP_FAILING: { readonly name: string; readonly reason: string };
};

export const addressMessages = {
  VIRTUAL_IP_FAILING: ({ name, reason }) => ({
    severity: 'warning',
    title: `${name} cannot manage the virtual IP.`,
    impact: 'If no other replica can take over the virtual IP, clients that use it cannot reach the cluster.',
    evidence: reason,
    remedy: `Compare virtual_ip.address, virtual_ip.interface and virtual_ip.script in the settings of ${name} with the output of "ip address" on that host. The replica retries automatically.`,
    subject: name,
  }),
  ADDRESS_CHANGED: ({ name, from, to, others }) => ({
    severity: 'critical',
    title: `The IP address of ${name} has changed, and it cannot find the other replicas.`,
    impact:
      'The other replicas still use its old address, and their addresses may have changed too. No data is lost, so do not start a quorum recovery.',
    evidence: `${name} moved from ${from} to ${to}; it is searching for ${formatList(others)} at the old addresses and in its own subnet`,
    remedy: `Run "quorated address set ${others.map((other) => `${other}=ADDRESS`).join(' ')}" as root on this host. The replicas share the new addresses, so you need to run the command on only one host. Alternatively, give the hosts their old addresses again.`,
    subject: name,
  }),
  ADDRESS_MISSING: ({ name, formerUrl, isAlone }) => ({
    severity: isAlone ? 'info' : 'critical',
    title: `${name} is waiting for an IP address.`,
    impact: isAlone
      ? 'The replica is reachable only from its own host, so no other replica can join.'
      : 'The other replicas cannot reach this replica. Its data is intact, and it reconnects automatically when the host gets an address.',
    evidence: `${formerUrl === null ? 'the replica has never had a routable address' : `the previous peer URL was ${formerUrl}`}; etcd.peer_url is auto`,
    remedy: 'Check the network configuration of the host with "ip address".',
    subject: name,
  }),
  ADDRESS_REFUSED: ({ name, url, reason }) => ({
    severity: 'warning',
    title: `The cluster rejected the new address of ${name}.`,
    impact: 'The other replicas still use its old address. The update is retried automatically.',
    evidence: `${url}: ${reason}`,
    remedy:
      'If two hosts have the same IP address or the same etcd.peer_url, change one of them. Otherwise, wait for the next retry.',
    subject: name,
  }),
} satisfies { [Code in keyof AddressFacts]: (facts: AddressFacts[Code]) => Omit<HealthCheck, 'code'> };
