'use client';

// The content of the Networks page: the VM networks, and the dialogs that create and delete a network and edit its
// traffic rules.

import type { Network } from '@quorate/core/api/networks';
import { CreateNetworkInputSchema, SetNetworkRulesInputSchema } from '@quorate/core/api/networks';
import { Network as NetworkIcon, Plus, Shield, Trash2 } from 'lucide-react';
import { useState } from 'react';
import { ColumnHeads, formatForward, RowButton, VmLink } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { ReadFailure } from '../../components/failure-notice';
import { FormSelect, FormText, FormTextArea } from '../../components/form/fields';
import { FormDialog, NameField } from '../../components/form/form-dialog';
import { toList, toNumber, toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import { usePageContext } from '../../components/page-context';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useNetworks } from '../../lib/compute-queries';
import { formatList } from '../../lib/format';
import { useOpenDialog } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { Cell, RowHead, Table } from '../../ui/table';

const TYPES = [
  { value: 'overlay', label: 'NAT (no setup required)' },
  { value: 'bridge', label: 'Bridge (an existing Linux bridge on the nodes)' },
] as const;
const TYPE_DESCRIPTIONS = {
  nat: 'VMs reach external networks through their node, and accept incoming connections through port forwarding. VMs can reach each other only if they run on the same node.',
  bridge: "VMs connect directly to the bridge's network, like physical hosts, regardless of which node they run on.",
} as const;

/** Shows one panel for each network, with the VMs that are attached to it. */
export const NetworksPanel = () => {
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const query = useNetworks();
  const [openDialog, setOpenDialog] = useOpenDialog<Network | 'add'>('add');
  const onClose = (): void => setOpenDialog(null);
  return (
    <>
      <div className="flex flex-wrap items-center justify-between gap-2">
        <p className="text-soft">A VM keeps its MAC address and IP address when it is migrated.</p>
        <Button
          size="small"
          variant="primary"
          icon={Plus}
          disabledReason={disabledReason}
          onClick={() => setOpenDialog('add')}
        >
          Create network
        </Button>
      </div>
      {query.isPending && <Skeleton className="h-32" />}
      <ReadFailure error={query.error} subject="The networks" hasStaleData={query.data !== undefined} />
      {query.data?.networks.map((network) => (
        <NetworkPanel
          key={network.name}
          network={network}
          disabledReason={disabledReason}
          onDelete={() => setOpenDialog(network)}
        />
      ))}
      {openDialog === 'add' ? (
        <CreateNetworkDialog onClose={onClose} />
      ) : (
        openDialog && <DeleteNetworkDialog name={openDialog.name} onClose={onClose} />
      )}
    </>
  );
};

const NetworkPanel = ({
  network,
  disabledReason,
  onDelete,
}: {
  readonly network: Network;
  readonly disabledReason: string | null;
  readonly onDelete: () => void;
}) => {
  const { name, type, bridge, cidr, gateway, range, vms } = network;
  const nodesWithoutBridge = network.nodes?.filter(({ hasBridge }) => !hasBridge).map(({ node }) => node) ?? [];
  const facts = [
    type === 'overlay' ? 'NAT' : `bridge ${bridge}`,
    network.vlan && `VLAN ${network.vlan}`,
    cidr ?? 'addresses from an external DHCP server',
    gateway && `gateway ${gateway}`,
    range && `address range ${range.first} to ${range.last}`,
    network.dns.length > 0 && `DNS ${network.dns.join(' ')}`,
    network.searchDomains && `search domains ${network.searchDomains.join(' ')}`,
    network.mtu && `MTU ${network.mtu}`,
  ];
  const [isEditingRules, setEditingRules] = useState(false);
  const blockedReason = network.isBuiltIn
    ? 'Built-in networks cannot be deleted.'
    : vms.length > 0
      ? 'VMs are attached to this network.'
      : null;
  return (
    <Panel
      title={name}
      note={facts.filter(Boolean).join(', ')}
      actions={
        <>
          {type === 'overlay' && (
            <RowButton
              verb="Edit rules…"
              name={name}
              disabledReason={disabledReason}
              onClick={() => setEditingRules(true)}
            />
          )}
          <RowButton
            verb="Delete…"
            name={name}
            disabledReason={disabledReason ?? blockedReason}
            isDanger
            onClick={onDelete}
          />
        </>
      }
      flush
    >
      <div className={`flex flex-col gap-3 px-4 py-3 ${vms.length > 0 ? 'border-b border-line' : ''}`}>
        <p className="text-soft">
          {TYPE_DESCRIPTIONS[type]} {vms.length === 0 && 'No VMs are attached to this network.'}
        </p>
        <p className="text-soft">{describeRules(network)}</p>
        {nodesWithoutBridge.length > 0 && (
          <Notice
            tone="warning"
            title={`Bridge ${bridge} does not exist on ${formatList(nodesWithoutBridge)}. VMs on this network cannot run there.`}
          />
        )}
      </div>
      {vms.length > 0 && (
        <Table
          label={`VMs on network ${name}`}
          head={<ColumnHeads names={['VM', 'Node', 'IP address', 'MAC', 'Port forwarding']} />}
        >
          {vms.map(({ name: vmName, node, address, mac, forwards }) => (
            <tr key={mac} className="whitespace-nowrap">
              <RowHead>
                <VmLink name={vmName} />
              </RowHead>
              <Cell>{node}</Cell>
              {Object.entries({ address, mac, forwards: forwards.map(formatForward).join(', ') }).map(([key, text]) => (
                <Cell key={key}>
                  <span className="font-mono text-xs">{text || '–'}</span>
                </Cell>
              ))}
            </tr>
          ))}
        </Table>
      )}
      {isEditingRules && <RulesDialog network={network} onClose={() => setEditingRules(false)} />}
    </Panel>
  );
};

const describeRules = ({ type, rules: { allow, deny } }: Network): string => {
  if (type === 'bridge') return 'Traffic on a bridge is not filtered, so guests can reach the management ports.';
  return [
    'Management ports and the object store are blocked unless a rule allows them.',
    ...(allow.length > 0 ? [`Allowed: ${allow.join(', ')}.`] : []),
    ...(deny.length > 0 ? [`Denied: ${deny.join(', ')}.`] : []),
  ].join(' ');
};

const RulesDialog = ({
  network: { name, rules },
  onClose,
}: {
  readonly network: Network;
  readonly onClose: () => void;
}) => {
  const api = useApi();
  const { form, control } = useApiForm({
    schema: SetNetworkRulesInputSchema,
    defaultValues: { allow: rules.allow.join('\n'), deny: rules.deny.join('\n') },
    toInput: ({ allow, deny }) => ({ name, allow: toList(allow), deny: toList(deny) }),
  });
  const save = useComputeMutation({
    run: (edited: Network['rules'], idempotency) => api.networks.setRules.mutate({ name, ...edited }, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Traffic rules for network ${name}`}
      description="Enter one destination per line, such as 10.0.0.5, 10.0.0.0/24:443 or 10.0.0.5:8000-8099. The most specific rule applies."
      verb="Save rules"
      icon={Shield}
      rule="admin"
      mutation={save}
      errorTitle="Failed to save the rules"
      onSubmit={(input) => save.mutate(input)}
      onClose={onClose}
    >
      <FormTextArea
        control={control}
        name="allow"
        label="Allow"
        hint='Enter "api" for the Quorate API, or "object-store" for the backup object store.'
      />
      <FormTextArea
        control={control}
        name="deny"
        label="Deny"
        hint="Enter 0.0.0.0/0 to deny everything that is not allowed above."
      />
    </FormDialog>
  );
};

const NEW_NETWORK = {
  name: '',
  type: 'overlay' as Network['type'],
  bridge: 'br0',
  cidr: '',
  gateway: '',
  dns: '',
  first: '',
  last: '',
  searchDomains: '',
  mtu: '',
  vlan: '',
};

/** Whether Quorate assigns the addresses on a bridge, in place of an external DHCP server. */
const isManagedBridge = ({ type, cidr }: typeof NEW_NETWORK): boolean => type === 'bridge' && cidr.trim() !== '';

const toNetworkInput = (values: typeof NEW_NETWORK) => {
  const { name, type, bridge, cidr, gateway, dns, first, last, searchDomains, mtu, vlan } = values;
  return {
    name,
    type,
    cidr: toOptional(cidr),
    searchDomains: searchDomains.trim() === '' ? undefined : toList(searchDomains),
    mtu: mtu.trim() === '' ? undefined : toNumber(mtu),
    ...(type === 'bridge' ? { bridge, vlan: vlan.trim() === '' ? undefined : toNumber(vlan) } : { dns: toList(dns) }),
    ...(isManagedBridge(values) ? { range: { first, last }, dns: toList(dns), gateway: toOptional(gateway) } : {}),
  };
};

const CreateNetworkDialog = ({ onClose }: { readonly onClose: () => void }) => {
  const api = useApi();
  const { form, control, values } = useApiForm({
    schema: CreateNetworkInputSchema,
    defaultValues: NEW_NETWORK,
    toInput: toNetworkInput,
    fields: { 'range.first': 'first', 'range.last': 'last' },
  });
  const { type } = values;
  const create = useComputeMutation({
    run: (input: ReturnType<typeof toNetworkInput>, idempotency) => api.networks.create.mutate(input, idempotency),
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title="Create network"
      verb="Create"
      icon={NetworkIcon}
      rule="admin"
      mutation={create}
      errorTitle="Failed to create the network"
      onSubmit={(input) => create.mutate(input)}
      onClose={onClose}
    >
      <NameField control={control} name="name" />
      <FormSelect control={control} name="type" label="Type" options={TYPES} />
      <p className="text-xs text-soft">{TYPE_DESCRIPTIONS[type]}</p>
      {type === 'bridge' && (
        <FormText
          control={control}
          name="bridge"
          label="Bridge"
          required
          hint="The name of the Linux bridge on each node."
          mono
        />
      )}
      <FormText
        control={control}
        name="cidr"
        label="Subnet (CIDR)"
        placeholder="10.93.0.0/24"
        hint={
          type === 'overlay'
            ? 'Leave empty to choose an unused subnet automatically.'
            : "Leave empty to use the network's own DHCP server."
        }
        mono
      />
      {isManagedBridge(values) && (
        <div className="grid grid-cols-2 gap-3">
          <FormText control={control} name="first" label="First VM address" required mono />
          <FormText control={control} name="last" label="Last VM address" required mono />
          <FormText control={control} name="gateway" label="Gateway" mono />
        </div>
      )}
      <div className="grid grid-cols-2 gap-3">
        {(type === 'overlay' || isManagedBridge(values)) && (
          <FormText control={control} name="dns" label="DNS servers" mono />
        )}
        <FormText control={control} name="searchDomains" label="Search domains" mono />
        <FormText control={control} name="mtu" label="MTU" placeholder="1500" mono />
        {type === 'bridge' && <FormText control={control} name="vlan" label="VLAN tag" placeholder="None" mono />}
      </div>
    </FormDialog>
  );
};

const DeleteNetworkDialog = ({ name, onClose }: { readonly name: string; readonly onClose: () => void }) => {
  const api = useApi();
  const remove = useComputeMutation({
    run: (_input: undefined, idempotency) => api.networks.delete.mutate({ name }, idempotency),
    onSuccess: onClose,
  });
  return (
    <ConfirmDialog
      title={`Delete network ${name}?`}
      name={name}
      verb="Delete network"
      icon={Trash2}
      disabledReason={usePageContext().disabledReasonFor('admin')}
      busy={remove.isPending}
      failure={remove.failure}
      errorTitle="Failed to delete the network"
      onConfirm={() => remove.mutate(undefined)}
      onClose={onClose}
    >
      <p>The network will be deleted from the cluster. Linux bridges on the nodes are not changed.</p>
    </ConfirmDialog>
  );
};
