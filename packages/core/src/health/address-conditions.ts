/** The words of the conditions about where a replica is. */
import type { Condition } from './condition';
import { list } from './list';

export type AddressFacts = {
  /** `others` hold names. */
  ADDRESS_MOVED: { readonly name: string; readonly from: string; readonly to: string; readonly others: readonly string[] };
  ADDRESS_MISSING: { readonly name: string; readonly formerUrl: string | null; readonly isAlone: boolean };
  ADDRESS_REFUSED: { readonly name: string; readonly url: string; readonly why: string };
  VIRTUAL_ADDRESS_FAILING: { readonly name: string; readonly why: string };
};

export const aboutAddresses = {
  VIRTUAL_ADDRESS_FAILING: ({ name, why }) => ({
    severity: 'warning',
    title: `${name} cannot hold the address of the cluster as it should.`,
    why: 'Clients of that address are left without an answer when no other replica can.',
    evidence: why,
    remedy: `Compare virtual.address, virtual.interface and virtual.script in the configuration of ${name} with the output of "ip address" on that host. The replica retries automatically.`,
    subject: name,
  }),
  ADDRESS_MOVED: ({ name, from, to, others }) => ({
    severity: 'critical',
    title: `${name} has another address than before, and does not find the others.`,
    why: 'They look for it where it was. They may have moved as well: then nobody finds anybody, although all data are there. Do not recover from a lost quorum.',
    evidence: `${name} was at ${from} and is at ${to}; it asks ${list(others)} at their old addresses, and in its own network`,
    remedy: `Say where they are, as root on this host: "quorated address set ${others.map((other) => `${other}=ADDRESS`).join(' ')}". One host is enough: they tell each other. Their old addresses work as well, if the hosts can have them again.`,
    subject: name,
  }),
  ADDRESS_MISSING: ({ name, formerUrl, isAlone }) => ({
    severity: isAlone ? 'info' : 'critical',
    title: `${name} waits for an address.`,
    why: isAlone
      ? 'It serves its own host. No other one can join it.'
      : 'Its data are there, and no other replica can reach it. It goes on by itself as soon as it has one.',
    evidence: `${formerUrl === null ? 'it never had one that others can reach' : `it was at ${formerUrl}`}; etcd.peer_url is auto`,
    remedy: 'Look at the network of its host: "ip address" lists what it has.',
    subject: name,
  }),
  ADDRESS_REFUSED: ({ name, url, why }) => ({
    severity: 'warning',
    title: `The cluster does not take the address of ${name}.`,
    why: 'The other replicas go on looking for it where it was. It is tried again by itself.',
    evidence: `${url}: ${why}`,
    remedy: 'If two hosts have the same address or the same etcd.peer_url, correct one of them. Otherwise wait.',
    subject: name,
  }),
} satisfies { [Code in keyof AddressFacts]: (facts: AddressFacts[Code]) => Omit<Condition, 'code'> };
