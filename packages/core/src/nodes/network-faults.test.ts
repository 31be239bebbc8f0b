import { describe, expect, it } from 'vitest';
import { findNetworkFaults, type ProbingNode } from './network-faults';
import { type LinkFault, LinkFaultSchema } from './node';

const REPLICAS = ['a', 'b', 'c'];

/**
 * Diagnoses the replicas a, b and c, and the untrusted nodes x and y, which no one pings.
 *
 * @param reports - Each entry names the reporters, their targets, the networks and the fault, as in `bc>a storage down`.
 */
const diagnose = (reports: readonly string[], changes: Record<string, Partial<ProbingNode>> = {}): string[] => {
  const listFaults = (name: string): LinkFault[] =>
    reports.flatMap((report) => {
      const [from = '', to = '', networks = '', fault] = report.split(/[> ]/);
      return [...(from.includes(name) ? to : '')].flatMap((host) =>
        networks.split('+').map((network) => LinkFaultSchema.parse({ host, network, fault })),
      );
    });
  const nodes = [...REPLICAS, 'x', 'y'].map((name) => ({
    name,
    isAlive: true,
    isReplica: REPLICAS.includes(name),
    probedHosts: { management: REPLICAS, storage: REPLICAS },
    linkFaults: listFaults(name),
    ...changes[name],
  }));
  return findNetworkFaults(nodes).map(
    ({ hosts, networks, fault }) => `${hosts.join('-')} ${networks.join('+')} ${fault}`,
  );
};
const DEAD = { isAlive: false };

describe('findNetworkFaults', () => {
  describe.each(['down', 'loss', 'large-frames'])('with the fault %s', (fault) => {
    it.each(['management', 'storage', 'management+storage'])('names a link of the network %s', (networks) => {
      expect(diagnose([`c>a ${networks} ${fault}`, `a>c ${networks} ${fault}`])).toEqual([`a-c ${networks} ${fault}`]);
    });

    it('names a faulty port only as the own link of its host, in whichever order the reports arrive', () => {
      const reports = ['a>bc', 'b>a', 'c>a'].map((pings) => `${pings} storage ${fault}`);

      for (const late of reports) expect(diagnose(reports.filter((report) => report !== late))).toEqual([]);
      expect(diagnose([...reports, `xy>a storage ${fault}`])).toEqual([`a storage ${fault}`]);
    });

    it('ignores a host that does not reply but gets replies', () => {
      expect(diagnose([`bcxy>a storage ${fault}`])).toEqual([]);
    });
  });

  it.each(['a', 'c'])('finds a broken link although %s ignores pings', (host) => {
    const reports = [`abcxy>${host} storage down`, 'a>b storage down', 'b>a storage down'];

    expect(diagnose(reports)).toEqual(['a-b storage down']);
  });

  it('names no link while the first two hosts return from an outage of all links', () => {
    expect(diagnose(['a>bc management+storage down', 'b>ac management+storage down'], { x: DEAD, y: DEAD })).toEqual(
      [],
    );
  });

  it('names no link while the first two hosts return from repeated outages of all links', () => {
    const reports = ['ab>ab management+storage loss', 'ab>c management+storage down'];
    expect(diagnose(reports, { x: DEAD, y: DEAD }).filter((fault) => fault.startsWith('a-b'))).toEqual([]);
  });

  it('names the milder fault if the ends of a link differ', () => {
    expect(diagnose(['a>b storage down', 'b>a storage loss'])).toEqual(['a-b storage loss']);
  });

  it('tells a dead host with one recently interrupted link from a host whose port flaps', () => {
    expect(diagnose(['a>c management+storage loss', 'b>c management+storage down'], { c: DEAD })).toEqual([]);
    expect(diagnose(['ab>c management+storage loss'], { c: DEAD })).toEqual(['c management+storage loss']);
  });

  it('claims nothing if no pings work', () => {
    expect(diagnose(['abcxy>abc storage down'])).toEqual([]);
  });

  it('names every host if the switch drops large frames', () => {
    expect(diagnose(['abc>abc storage large-frames'])).toEqual(REPLICAS.map((host) => `${host} storage large-frames`));
  });

  it('claims nothing without a third host', () => {
    expect(diagnose(['ab>c management+storage down', 'ab>ab storage loss'], { c: DEAD })).toEqual([]);
  });

  it('does not count a node that runs no probes as a third host', () => {
    expect(diagnose(['ab>abc storage down'], { c: { probedHosts: undefined } })).toEqual([]);
  });

  it('names the management link of a silent host that replies on the storage network', () => {
    expect(diagnose(['bc>a management down'], { a: DEAD })).toEqual(['a management down']);
  });

  it('names a storage link although the management network blocks pings', () => {
    expect(diagnose(['abc>abc management down', 'a>bc storage down', 'bc>a storage down'])).toEqual(['a storage down']);
  });

  it('sees no fault in a host that is off, is booting, or blocks all pings', () => {
    expect(diagnose(['bc>a management+storage down'], { a: DEAD })).toEqual([]);
    expect(diagnose(['b>a management+storage down'], { a: DEAD })).toEqual([]);
    expect(diagnose(['bc>a storage down'], { a: DEAD })).toEqual([]);
    expect(diagnose(['bc>a management+storage down', 'a>bc management+storage down'])).toEqual([]);
  });

  it('ignores the last report of a node that is not alive', () => {
    expect(diagnose(['x>abc storage loss'], { x: DEAD })).toEqual([]);
  });

  it('lets an untrusted node name its own links', () => {
    expect(diagnose(['x>a storage down', 'y>abc storage down'])).toEqual(['a-x storage down', 'y storage down']);
  });

  it("does not let untrusted nodes blame another host's own link, or a link between others", () => {
    const withoutProbes = { probedHosts: undefined };

    expect(diagnose(['xy>a storage loss'], { a: withoutProbes, b: withoutProbes, c: withoutProbes })).toEqual([]);
    expect(diagnose(['ab>ab storage down', 'ab>c storage down'], { c: DEAD })).toEqual([]);
  });
});
