'use client';

import type { ListVmsOutput, Vm } from '@quorate/core/api/vms';
import { keepPreviousData, useInfiniteQuery, useQueryClient } from '@tanstack/react-query';
import { Monitor, Play, Plus, Power, SquareTerminal } from 'lucide-react';
import type { ReactNode } from 'react';
import type { BulkAction } from '../../components/bulk/bulk-action';
import { BulkBar } from '../../components/bulk/bulk-bar';
import { type Selection, Tick, useSelection } from '../../components/bulk/selection';
import { Heads, MachineLink, machineAddress } from '../../components/compute-parts';
import { ReadFailure } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { HostsLack } from '../../components/hosts-lack';
import { countWords, ListSearch, NothingFound, searchInput, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { type ApiClient, useApi, useTRPC } from '../../lib/api-context';
import { POLL_BUSY_MS, POLL_MS, useImages, useNodes, useRefresh, vmKey } from '../../lib/compute-queries';
import { formatBytes, formatPlural } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { PAGINATED } from '../../lib/query-options';
import { useAddressFlag, useAddressQuery } from '../../lib/use-address-query';
import { ActionMenu, type MenuAction } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { SelectField } from '../../ui/select-field';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import { CreateMachineDialog, type Made } from './create-machine-dialog';
import { obstacleOf } from './describe-machine';
import { canRunMachines } from './machine-fields';
import { MachineState } from './machine-state';
import { useVmActions } from './vm-actions';

const useMachines = (search: string, node: string) => {
  const trpc = useTRPC();
  return useInfiniteQuery(
    trpc.vms.list.infiniteQueryOptions(
      { ...searchInput(search), ...(node === '' ? {} : { node }) },
      {
        ...PAGINATED,
        placeholderData: keepPreviousData,
        refetchInterval: ({ state }) =>
          state.data?.pages.some(({ vms }) => vms.some(({ task }) => task !== null)) ? 2 * POLL_BUSY_MS : POLL_MS,
      },
    ),
  );
};

const bulkActions = (api: ApiClient): readonly BulkAction<Vm>[] => [
  {
    verb: 'Start',
    done: 'starting',
    icon: Play,
    consequence: 'Each selected VM is started on its node.',
    word: null,
    isHarmless: true,
    appliesTo: (vm) => obstacleOf(vm, 'start') === null,
    run: ({ name }, once) => api.vms.start.mutate({ name }, once),
  },
  {
    verb: 'Shut down',
    done: 'shutting down',
    icon: Power,
    consequence:
      'Each selected VM receives an ACPI shutdown request. A VM that does not shut down within two minutes keeps running and reports an error.',
    word: null,
    appliesTo: ({ state, task }) => state === 'running' && task === null,
    run: ({ name }, once) => api.vms.stop.mutate({ name }, once),
  },
];

/** All machines, and the way to the first one. */
export const MachinesPanel = ({ onMade }: { readonly onMade: (made: Made) => void }) => {
  const api = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const refusal = useFrame().refusalFor('operator');
  const [address, changeAddress] = useAddressQuery();
  const search = useSearch();
  const host = address.get('node') ?? '';
  const query = useMachines(search, host);
  const images = useImages();
  const nodes = useNodes().data?.nodes;
  const vms = query.data?.pages.flatMap((page) => page.vms) ?? [];
  const first = query.data?.pages[0];
  const selection = useSelection(vms, ({ id }) => id);
  const [isNew, setIsNew] = useAddressFlag('new');
  const actions = useVmActions(vms);
  const lack = refusal ?? (nodes?.some(canRunMachines) === false ? 'No node is ready to run VMs.' : null);
  const create = (words: string, size: 'small' | 'normal') => (
    <Button size={size} look="primary" icon={Plus} disabledReason={lack} onClick={() => setIsNew(true)}>
      {words}
    </Button>
  );
  const made = (one: Made): void => {
    // What is remembered of an earlier machine of this name is not this one's.
    queryClient.removeQueries({ queryKey: vmKey(trpc, one.name) });
    onMade(one);
  };
  const hosts = [...new Set([...(nodes ?? []).map(({ name }) => name), host, ''])]
    .sort()
    .map((name) => ({ value: name, label: name || 'All' }));
  const isNarrowed = search !== '' || host !== '';
  const refresh = useRefresh();
  return (
    <>
      {nodes && <HostsLack nodes={nodes} />}
      <Panel
        title="Virtual machines"
        note={
          first &&
          first.used.vms > 0 &&
          `${countWords(query.data, { read: vms.length, search: search + host })}. ${usedWords(first)}`
        }
        actions={create('Create VM', 'small')}
        flush
      >
        {(vms.length > 0 || isNarrowed) && (
          <ListSearch what="VMs" placeholder="Name, node or IP address">
            <SelectField label="Node" options={hosts} value={host} onValue={(name) => changeAddress({ node: name })} />
          </ListSearch>
        )}
        <BulkBar
          selection={selection}
          noun="VM"
          nameOf={({ name }) => name}
          actions={bulkActions(api)}
          isNarrowed={isNarrowed}
          refusal={refusal}
          onSettled={refresh}
        />
        <div className="p-4 empty:hidden">
          {actions.failure}
          {isNew && <ReadFailure error={images.error} what="The images" />}
        </div>
        <ListState
          query={query}
          what="The VMs"
          isEmpty={vms.length === 0}
          more="Show more VMs"
          empty={
            isNarrowed ? (
              <NothingFound search={search || host} />
            ) : (
              <NoMachine>{create('Create your first VM', 'normal')}</NoMachine>
            )
          }
        >
          <Table label="VMs" head={<Heads names={['Name', 'State', 'Node', 'Resources', 'IP address']} actions />}>
            {vms.map((vm) => (
              <MachineRow key={vm.id} vm={vm} selection={selection} actions={actions.actionsOf(vm)} />
            ))}
          </Table>
        </ListState>
      </Panel>
      {isNew && images.data && images.isFetchedAfterMount && query.isFetchedAfterMount && (
        <CreateMachineDialog
          images={images.data.images}
          taken={vms.map(({ name }) => name)}
          onMade={made}
          onClose={() => setIsNew(false)}
        />
      )}
      {actions.dialog}
    </>
  );
};

const usedWords = ({ used, quota }: ListVmsOutput): string => {
  const of = (limit: number, format: (value: number) => string): string =>
    limit === 0 ? '' : ` (quota ${format(limit)})`;
  const room = quota.vms > 0 && used.vms >= 0.9 * quota.vms ? `The quota is ${formatPlural(quota.vms, 'VM')}. ` : '';
  const all = `${room}Allocated: ${formatPlural(used.cpus, 'vCPU')}${of(quota.cpus, String)}`;
  return `${all}, ${formatBytes(used.memoryBytes)} memory${of(quota.memoryBytes, formatBytes)}, ${formatBytes(used.diskBytes)} disk${of(quota.diskBytes, formatBytes)}`;
};

const NoMachine = ({ children }: { readonly children: ReactNode }) => (
  <div className="flex flex-col items-center gap-3 py-10 text-center">
    <Monitor aria-hidden className="size-8 text-faint" />
    <p className="text-base font-semibold">No VMs yet</p>
    <p className="max-w-md text-soft">Create a VM with the default settings, then open its console in your browser.</p>
    {children}
  </div>
);

type MachineRowProps = { readonly vm: Vm; readonly selection: Selection<Vm>; readonly actions: readonly MenuAction[] };

const MachineRow = ({ vm, selection, actions }: MachineRowProps) => {
  const openConsole: MenuAction = {
    label: 'Open console',
    icon: SquareTerminal,
    onSelect: () => navigate(machineAddress(vm.name, vm.iso ? 'screen' : 'console')),
  };
  return (
    <tr className={selection.has(vm) ? 'bg-raised' : ''}>
      <RowHead>
        <span className="flex items-center gap-4 whitespace-nowrap">
          <Tick selection={selection} item={vm} name={vm.name} />
          <MachineLink name={vm.name} />
        </span>
      </RowHead>
      <Cell>
        <MachineState vm={vm} />
      </Cell>
      <Cell>
        <span className="whitespace-nowrap">{vm.node}</span>
        {vm.ha && <span className="block text-xs text-soft">HA enabled</span>}
      </Cell>
      <Cell>
        <span className="whitespace-nowrap">
          {formatPlural(vm.cpus, 'vCPU')}, {formatBytes(vm.memoryBytes)}
        </span>
        <span className="block text-xs text-soft">
          {vm.disks.map(({ sizeBytes, pool }) => `${formatBytes(sizeBytes)} disk on ${pool}`).join(', ')}
        </span>
      </Cell>
      <Cell>
        {vm.nics.map(({ mac, address, network }) => (
          <span key={mac} className="block whitespace-nowrap">
            {address && <span className="font-mono text-xs">{address} </span>}
            <span className="text-xs text-soft">on {network}</span>
          </span>
        ))}
      </Cell>
      <ActionsCell>
        <ActionMenu name={vm.name} actions={[openConsole, ...actions]} />
      </ActionsCell>
    </tr>
  );
};
