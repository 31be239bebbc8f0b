'use client';

import type { Vm } from '@quorate/core/api/vms';
import { useQuery } from '@tanstack/react-query';
import { Cpu, type LucideIcon, MemoryStick, Monitor, Server } from 'lucide-react';
import { PageLink } from '../../components/page-link';
import { type ApiClient, useApi, useTRPC } from '../../lib/api-context';
import { formatBytes, formatPlural } from '../../lib/format';
import { derivedQueryKey } from '../../lib/query-options';
import { VM_STATE_DISPLAY } from './describe-vm';

/** Listing VMs queries every node, so the overview polls less often than the VMs page. */
const REFRESH_MS = 15_000;
const PAGE_SIZE = 200;

const listAllVms = async (api: ApiClient, signal: AbortSignal): Promise<readonly Vm[]> => {
  const vms: Vm[] = [];
  let cursor: string | null = null;
  do {
    const page: { vms: Vm[]; nextCursor: string | null } = await api.vms.list.query(
      { limit: PAGE_SIZE, ...(cursor === null ? {} : { cursor }) },
      { signal },
    );
    vms.push(...page.vms);
    cursor = page.nextCursor;
  } while (cursor !== null);
  return vms;
};

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

/** The overview's summary of VMs, nodes and allocated capacity. Each tile links to the page with the details. */
export const ComputeSummary = () => {
  const api = useApi();
  const trpc = useTRPC();
  const vms = useQuery({
    queryKey: derivedQueryKey(trpc.vms.list.pathKey(), { view: 'all-pages' }),
    queryFn: ({ signal }) => listAllVms(api, signal),
    refetchInterval: REFRESH_MS,
  }).data;
  const nodes = useQuery(trpc.nodes.list.queryOptions({}, { refetchInterval: REFRESH_MS })).data?.nodes;
  const running = vms?.filter(({ state }) => state === 'running').length;
  const failing =
    vms?.filter(({ state }) => ['critical', 'warning'].includes(VM_STATE_DISPLAY[state].tone)).length ?? 0;
  const ready = nodes?.filter(({ state }) => state === 'ready').length;
  const notReady = nodes?.filter(({ state }) => state === 'not-ready').length ?? 0;
  return (
    <section aria-label="VMs and nodes">
      <ul className="grid grid-cols-2 gap-px overflow-hidden rounded-xl border border-line bg-line shadow-panel lg:grid-cols-4">
        <Tile
          icon={Monitor}
          name="VMs"
          href="/vms"
          value={vms && `${running} running`}
          note={vms && `${vms.length} total`}
          problem={failing > 0 ? `${failing} ${failing === 1 ? 'needs' : 'need'} attention` : undefined}
        />
        <Tile
          icon={Server}
          name="Nodes"
          href="/nodes"
          value={nodes && `${ready} ready`}
          note={nodes && `${nodes.length} total`}
          problem={notReady > 0 ? `${notReady} not ready` : undefined}
        />
        <Tile
          icon={Cpu}
          name="vCPUs allocated"
          href="/nodes"
          value={nodes && String(sum(nodes.map(({ used }) => used.cpus)))}
          note={nodes && `on ${formatPlural(sum(nodes.map(({ cpus }) => cpus)), 'CPU')}`}
        />
        <Tile
          icon={MemoryStick}
          name="Memory allocated"
          href="/nodes"
          value={nodes && formatBytes(sum(nodes.map(({ used }) => used.memoryBytes)))}
          note={nodes && `of ${formatBytes(sum(nodes.map(({ memoryBytes }) => memoryBytes)))}`}
        />
      </ul>
    </section>
  );
};

type TileProps = {
  readonly icon: LucideIcon;
  readonly name: string;
  readonly href: string;
  /** Undefined while the data is loading or unavailable. */
  readonly value: string | undefined;
  readonly note: string | undefined;
  readonly problem?: string | undefined;
};

const Tile = ({ icon: Icon, name, href, value, note, problem }: TileProps) => (
  <li className="min-w-0 bg-surface">
    <PageLink
      href={href}
      className="flex size-full flex-col gap-0.5 px-4 py-3 hover:bg-raised focus-visible:-outline-offset-2"
    >
      <span className="flex items-center gap-1.5 text-xs text-faint">
        <Icon aria-hidden className="size-3.5 shrink-0" />
        {name}
      </span>
      <span className="text-lg leading-snug font-semibold tabular-nums">{value ?? '–'}</span>
      <span className="flex min-h-4 flex-wrap gap-x-2 text-xs text-soft">
        {note} {problem && <span className="font-medium text-critical">{problem}</span>}
      </span>
    </PageLink>
  </li>
);
