'use client';

import { usePageContext } from '../../components/page-context';
import { useHostLoad, useNodes } from '../../lib/compute-queries';
import { joinHosts } from './join-hosts';

/** The measured values of one host, by host metric ID. Undefined means that the load is unknown. */
export type HostLoad = Readonly<Record<string, number>> | undefined;

/** Polls the hosts and their load. Without quorum, the nodes cannot be read, but the replicas are still listed. */
export const useHosts = () => {
  const { members } = usePageContext().status;
  const nodesQuery = useNodes();
  const load = useHostLoad();
  return {
    hosts: joinHosts(members, nodesQuery.data?.items ?? []),
    nodesQuery,
    areNodesKnown: nodesQuery.data !== undefined,
    getLoad: (name: string): HostLoad => load.get(name),
  };
};
