'use client';

/** Fields that several forms of a machine have. */
import type { Node } from '@quorate/core/api/nodes';
import type { Pool } from '@quorate/core/api/pools';
import { Plus, X } from 'lucide-react';
import { DocumentLink } from '../../components/document-link';
import { useNetworks, useNodes, usePools } from '../../lib/compute-queries';
import { formatBytes } from '../../lib/format';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { IconButton } from '../../ui/icon-button';
import { SelectField } from '../../ui/select-field';
import { TextField } from '../../ui/text-field';
import { describeFencing } from './describe-machine';
import { type MachineDraft, type NicDraft, parseForwards } from './machine-draft';

const MOST_NICS = 8;
type Part<Keys extends keyof MachineDraft> = { readonly draft: Pick<MachineDraft, Keys>; readonly set: (part: Partial<Pick<MachineDraft, Keys>>) => void };

export const canRunMachines = ({ state, qemuVersion }: Pick<Node, 'state' | 'qemuVersion'>): boolean => state === 'ready' && qemuVersion !== null;

export const SizeFields = ({ draft, set }: Part<'cpus' | 'memoryMib'>) => (
  <>
    <TextField label="vCPUs" type="number" required min={1} max={255} value={draft.cpus} onValue={(cpus) => set({ cpus })} />
    <TextField label="Memory (MiB)" type="number" required min={16} value={draft.memoryMib} onValue={(memoryMib) => set({ memoryMib })} />
  </>
);

type PlaceProps = Part<'node' | 'pool'> & { /** The host that it is to leave. */ readonly from?: string; readonly anyPool: string };

export const PlaceFields = ({ draft, set, from, anyPool }: PlaceProps) => {
  const nodes = (useNodes().data?.nodes ?? []).filter((node) => canRunMachines(node) && node.name !== from);
  const pools = usePools().data?.pools ?? [];
  const hosts = nodes.map(({ name, freeMemoryBytes: free }) => ({
    value: name,
    label: free === null ? name : `${name} (${formatBytes(free)} of memory free)`,
  }));
  return (
    <div className="grid gap-3 sm:grid-cols-2">
      <SelectField
        label="Node"
        size="normal"
        options={[{ value: '', label: 'Automatic (most free capacity)' }, ...hosts]}
        value={draft.node}
        onValue={(node) => set({ node })}
      />
      <SelectField
        label="Storage pool"
        size="normal"
        options={[{ value: '', label: anyPool }, ...pools.map(({ name, isShared }) => ({ value: name, label: isShared ? `${name} (shared)` : name }))]}
        value={draft.pool}
        onValue={(pool) => set({ pool })}
      />
    </div>
  );
};

/** `pool`: the one that its disks lie in, or would. */
export const HaField = ({ draft, set, pool }: Part<'ha'> & { readonly pool: Pool | undefined }) => (
  <Checkbox checked={draft.ha} onChange={(ha) => set({ ha })}>
    High availability (HA): restart the VM on another node if its node fails
    {(draft.ha || !pool?.isShared) && (
      <span className="block text-xs text-soft">
        {describeFencing(pool)} <DocumentLink to="guides/vm-high-availability">Learn more</DocumentLink>
      </span>
    )}
  </Checkbox>
);

export const NicFields = ({ draft: { nics }, set }: Part<'nics'>) => {
  const networks = useNetworks().data?.networks ?? [];
  const change = (nic: NicDraft, part: Partial<NicDraft>): void => set({ nics: nics.map((one) => (one === nic ? { ...one, ...part } : one)) });
  const isNat = (network: string): boolean => networks.find(({ name }) => name === network)?.type !== 'bridge';
  return (
    <>
      {nics.map((nic, at) => (
        <div key={nic.key} className="grid grid-cols-[minmax(0,1fr)_minmax(0,1.4fr)_auto] items-start gap-3">
          <SelectField
            label={at === 0 ? 'Network' : `Network ${at + 1}`}
            size="normal"
            options={[...new Set([...networks.map(({ name }) => name), nic.network])].map((name) => ({ value: name, label: name }))}
            value={nic.network}
            onValue={(network) => change(nic, isNat(network) ? { network } : { network, forwards: '' })}
          />
          <TextField
            label={at === 0 ? 'Port forwarding' : `Port forwarding ${at + 1}`}
            mono
            disabled={!isNat(nic.network)}
            autoComplete="off"
            hint={
              isNat(nic.network)
                ? '2222:22 forwards port 2222 on the node to port 22 on the VM.'
                : 'A VM on a bridge is reachable directly at its own IP address.'
            }
            error={parseForwards(nic.forwards) === null ? 'Enter NODE_PORT:VM_PORT pairs separated by commas, such as 2222:22, 5353:53/udp.' : null}
            value={nic.forwards}
            onValue={(forwards) => change(nic, { forwards })}
          />
          <span className="pt-6.5">
            <IconButton icon={X} label={`Remove NIC ${at + 1}`} onClick={() => set({ nics: nics.filter((one) => one !== nic) })} />
          </span>
        </div>
      ))}
      <div>
        <Button
          size="small"
          icon={Plus}
          disabledReason={nics.length < MOST_NICS ? null : `A VM can have at most ${MOST_NICS} NICs.`}
          onClick={() => set({ nics: [...nics, { key: (nics.at(-1)?.key ?? 0) + 1, network: 'default', forwards: '' }] })}
        >
          Add NIC
        </Button>
      </div>
    </>
  );
};
