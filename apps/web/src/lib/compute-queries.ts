import { canManageProject } from '@quorate/core/access/project-access';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { type Trpc, useTRPC } from './api-context';
import { useLive } from './live/live-context';
import { useIsMember, useProject, useProjectOptions, useProjects, useRoles } from './project-context';
import { LIVE, LIVE_FAST } from './query-options';
import { reportResponseWarnings } from './request-warnings';
import { findResource } from './resources';
import { useApiMutation } from './use-api-mutation';

/**
 * Follows the safety report for the VMs of the current project, for all hosts or for one. The query is disabled while
 * there is no quorum. `report` is then null, and also after an error, because an old report could be falsely positive.
 */
export const useSafety = (host?: string, isNeeded = true) => {
  const quorum = useLive().status?.quorum;
  const enabled = isNeeded && quorum?.hasQuorum === true;
  const { queryKeyHashFn, ...projectOptions } = useProjectOptions();
  const query = useQuery(
    useTRPC().safety.get.queryOptions(
      { host },
      {
        ...projectOptions,
        enabled,
        ...LIVE,
        // A report is valid only for the voters that were reachable when it was computed.
        queryKeyHashFn: (key) => queryKeyHashFn([...key, quorum?.voters, quorum?.reachable]),
      },
    ),
  );
  return { query, report: enabled && query.error === null ? (query.data ?? null) : null };
};

/** Follows the current metrics of each host, by host name. A host whose load is unknown is absent. */
export const useHostLoad = (): ReadonlyMap<string, Readonly<Record<string, number>>> => {
  const query = useQuery(useTRPC().history.hostLoad.queryOptions(undefined, LIVE));
  const hosts = query.error === null ? (query.data?.hosts ?? []) : [];
  return new Map(hosts.map(({ name, metrics }) => [name, metrics]));
};

/** Follows the list of nodes. The query is disabled for members, who may not read nodes. */
export const useNodes = () => {
  const trpc = useTRPC();
  return useQuery(trpc.nodes.list.queryOptions({}, { enabled: !useIsMember(), ...LIVE }));
};

/** Follows the list of storage pools. */
export const usePools = () => {
  const trpc = useTRPC();
  return useQuery(trpc.pools.list.queryOptions(undefined, LIVE));
};

/** Returns the storage pools that the current project may use. */
export const useAllowedPools = () => {
  const project = useProject();
  const allowed = findResource(useProjects().data?.items, project)?.spec.pools ?? ['*'];
  return (usePools().data?.items ?? []).filter(
    ({ metadata }) => allowed.includes('*') || allowed.includes(metadata.name),
  );
};

/** Follows the list of images. */
export const useImages = () => {
  const trpc = useTRPC();
  return useQuery(trpc.images.list.queryOptions(undefined, { ...useProjectOptions(), ...LIVE }));
};

/** Returns the ISO images that can be inserted into a CD drive. */
export const useIsoImages = () =>
  (useImages().data?.items ?? []).filter(({ status }) => status.format === 'iso' && status.phase === 'ready');

/** Follows the image catalogs. */
export const useImageCatalogs = () => {
  const trpc = useTRPC();
  return useQuery(trpc.imageCatalogs.list.queryOptions(undefined, LIVE));
};

/** Follows the list of networks. */
export const useNetworks = () => {
  const trpc = useTRPC();
  return useQuery(trpc.networks.list.queryOptions(undefined, { ...useProjectOptions(), ...LIVE }));
};

/** Follows the list of security groups. */
export const useSecurityGroups = () => {
  const trpc = useTRPC();
  return useQuery(trpc.securityGroups.list.queryOptions({}, { ...useProjectOptions(), ...LIVE }));
};

/** Follows the named PCI and USB devices. A project's member sees those that are granted to the project. */
export const useDevices = () => useQuery(useTRPC().devices.list.queryOptions({}, LIVE));

/** Follows the list of load balancers. */
export const useLoadBalancers = () => {
  const trpc = useTRPC();
  return useQuery(trpc.loadBalancers.list.queryOptions({}, { ...useProjectOptions(), ...LIVE }));
};

/** Follows the list of VM backup policies. */
export const useVmBackupPolicies = () =>
  useQuery(useTRPC().vmBackupPolicies.list.queryOptions(undefined, { ...useProjectOptions(), ...LIVE }));

/** Returns the SSH keys that the current user has saved. */
export const useSavedSshKeys = () => useQuery(useTRPC().sshKeys.list.queryOptions());

/** Follows the backups of the named VM, or of all VMs if no name is given. */
export const useVmBackups = (vm?: string) => {
  const trpc = useTRPC();
  return useQuery(trpc.vmBackups.list.queryOptions(vm ? { vm } : {}, { ...useProjectOptions(), ...LIVE }));
};

/** Follows the deleted VM backups that can be undeleted, for one VM or for all VMs. */
export const useDeletedVmBackups = (vm?: string) => {
  const trpc = useTRPC();
  const input = { deleted: true, ...(vm ? { vm } : {}) };
  return useQuery(trpc.vmBackups.list.queryOptions(input, { ...useProjectOptions(), ...LIVE }));
};

/** Follows a job until it has finished. */
export const useJob = (id: string) => {
  const trpc = useTRPC();
  return useQuery(trpc.jobs.show.queryOptions({ id }, LIVE_FAST));
};

/** The query key of one VM's page. */
export const vmKey = (trpc: Trpc, name: string) => trpc.vms.get.queryKey({ name });

/** Returns a function that refetches all compute queries. */
export const useRefreshCompute = (): (() => void) => {
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  return () => {
    const filters = [
      trpc.vms.pathFilter(),
      trpc.tasks.pathFilter(),
      trpc.projects.pathFilter(),
      trpc.vmBackups.pathFilter(),
      trpc.vmBackupPolicies.pathFilter(),
      trpc.vmBackupRepositories.pathFilter(),
      trpc.nodes.pathFilter(),
      trpc.ha.pathFilter(),
      trpc.pools.pathFilter(),
      trpc.devices.pathFilter(),
      trpc.hostDevices.pathFilter(),
      trpc.images.pathFilter(),
      trpc.imageCatalogs.pathFilter(),
      trpc.networks.pathFilter(),
      trpc.securityGroups.pathFilter(),
      trpc.loadBalancers.pathFilter(),
      trpc.safety.pathFilter(),
      trpc.site.pathFilter(),
      trpc.sshKeys.pathFilter(),
      trpc.schedules.pathFilter(),
      trpc.backups.status.pathFilter(),
    ];
    for (const filter of filters) void queryClient.invalidateQueries(filter);
  };
};

/** Like `useApiMutation`, but shows the response's warnings, and refetches all compute queries after the change. */
export const useComputeMutation: typeof useApiMutation = (options) => {
  const queryClient = useQueryClient();
  const refresh = useRefreshCompute();
  const roles = useRoles();
  // If a member has just lost the project `default`, the replica would resolve its names in the remaining project.
  const project = roles.role === 'member' && canManageProject(roles, 'default') ? 'default' : undefined;
  return useApiMutation({
    ...options,
    run: (input, { context }) => options.run(input, { context: { ...context, project } }),
    onSettled: (response) => {
      reportResponseWarnings(queryClient, response);
      refresh();
    },
  });
};
