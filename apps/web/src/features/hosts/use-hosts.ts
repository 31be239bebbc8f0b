import { useQuery } from '@tanstack/react-query';
import { usePageContext } from '../../components/page-context';
import { useTRPC } from '../../lib/api-context';
import { useHostLoad, useNodes } from '../../lib/compute-queries';
import { LIVE } from '../../lib/query-options';
import { isHostDown, joinHosts } from './join-hosts';

/** The measured values of one host, by host metric ID. Undefined means that the load is unknown. */
export type HostLoad = Readonly<Record<string, number>> | undefined;

/** Follows the hosts and their load. Without quorum, the nodes cannot be read, but the replicas are still listed. */
export const useHosts = () => {
  const { status, currentUser } = usePageContext();
  const managed = useQuery(
    useTRPC().hosts.list.queryOptions(undefined, { enabled: currentUser.role === 'admin', ...LIVE }),
  );
  const nodesQuery = useNodes();
  const load = useHostLoad();
  const hosts = joinHosts(status.members, nodesQuery.data?.items ?? [], status.quorum.hasQuorum);
  // The last sample of a host is still reported for some time after the host has failed.
  const downHosts = new Set(hosts.filter(isHostDown).map(({ name }) => name));
  return {
    hosts,
    nodesQuery,
    areNodesKnown: nodesQuery.data !== undefined,
    /** Returns the last report of a host's operating system, which only administrators can read. */
    getManaged: (name: string) => managed.data?.items.find((host) => host.name === name),
    getLoad: (name: string): HostLoad => (downHosts.has(name) ? undefined : load.get(name)),
  };
};
