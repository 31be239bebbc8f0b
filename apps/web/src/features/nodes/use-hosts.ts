'use client';

import { usePageContext } from '../../components/page-context';
import { useHostLoad, useNodes } from '../../lib/compute-queries';
import { isHostDown, joinHosts } from './join-hosts';

/** The measured values of one host, by host metric ID. Undefined means that the load is unknown. */
export type HostLoad = Readonly<Record<string, number>> | undefined;

/** Follows the hosts and their load. Without quorum, the nodes cannot be read, but the replicas are still listed. */
export const useHosts = () => {
  const { members } = usePageContext().status;
  const nodesQuery = useNodes();
  const load = useHostLoad();
  const hosts = joinHosts(members, nodesQuery.data?.items ?? []);
  // The last sample of a host is still reported for some time after the host has failed.
  const downHosts = new Set(hosts.filter(isHostDown).map(({ name }) => name));
  return {
    hosts,
    nodesQuery,
    areNodesKnown: nodesQuery.data !== undefined,
    getLoad: (name: string): HostLoad => (downHosts.has(name) ? undefined : load.get(name)),
  };
};
