// The dialogs that create a network and edit its traffic rules.

import { type Network, networkKind } from '@quorate/core/api/networks';
import { NO_RULES } from '@quorate/core/networks/network-rules';
import { OVERLAY_MTU } from '@quorate/core/networks/network-state';
import { Network as NetworkIcon, Shield } from 'lucide-react';
import { useState } from 'react';
import type * as z from 'zod';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { Consequences } from '../../components/consequences';
import { FormSelect, FormText, FormTextArea } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toList, toNumber, toOptional } from '../../components/form/form-rules';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useToFullName } from '../../components/project-components';
import { useApi } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { useComputeMutation, useNetworks } from '../../lib/compute-queries';
import { useProject, useRoles } from '../../lib/project-context';
import { toPatchInput, toUpdateInput, withFullName } from '../../lib/resources';
import { useNetworkRule } from './network-components';

const TYPES = [
  { value: 'overlay', label: 'Overlay (private, no setup required)' },
  { value: 'bridge', label: 'Bridge (an existing Linux bridge on the hosts)' },
] as const;
export const NETWORK_TYPE_DESCRIPTIONS = {
  overlay:
    'VMs on all hosts reach each other by name, and external networks through NAT. Traffic between hosts is encrypted.',
  bridge: "VMs connect directly to the bridge's network, like physical hosts, regardless of which host they run on.",
} as const;

/** Edits the outside destinations that the VMs of an overlay network may reach. */
export const RulesDialog = ({ network, onClose }: { readonly network: Network; readonly onClose: () => void }) => {
  const { rules = NO_RULES } = network.spec;
  const api = useApi();
  const { form, control, toEdit } = useApiForm({
    schema: networkKind.updateSchema,
    defaultValues: { allow: rules.allow.join('\n'), deny: rules.deny.join('\n') },
    toInput: ({ allow, deny }) =>
      toUpdateInput(network, { spec: { rules: { allow: toList(allow), deny: toList(deny) } } }),
    fields: { 'rules.allow': 'allow', 'rules.deny': 'deny' },
  });
  const latest = useNetworks().data?.items;
  const save = useComputeMutation({
    run: api.networks.update.mutate,
    onSuccess: onClose,
  });
  return (
    <FormDialog
      form={form}
      title={`Traffic rules for network ${network.metadata.fullName}`}
      description="Enter one destination per line, such as 10.0.0.5, 10.0.0.0/24:443 or 10.0.0.5:8000-8099. The most specific rule applies."
      verb="Save rules"
      icon={Shield}
      rule="admin"
      mutation={save}
      errorTitle="Failed to save the rules"
      onSubmit={(input) => save.mutate(toPatchInput({ opened: network, latest }, toEdit(input)))}
      onClose={onClose}
    >
      <FormTextArea
        control={control}
        name="allow"
        label="Allow"
        hint='Enter "api" for the Quorate API, or "object-store" for the backup object store. A host opens only for its address, or for ports in a /24 or a smaller block.'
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
  type: 'overlay' as Network['spec']['type'],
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
  const spec = {
    type,
    cidr: toOptional(cidr),
    searchDomains: searchDomains.trim() === '' ? undefined : toList(searchDomains),
    mtu: mtu.trim() === '' ? undefined : toNumber(mtu),
    ...(type === 'bridge' ? { bridge, vlan: vlan.trim() === '' ? undefined : toNumber(vlan) } : { dns: toList(dns) }),
    ...(isManagedBridge(values) ? { range: { first, last }, dns: toList(dns), gateway: toOptional(gateway) } : {}),
  };
  return { metadata: { name }, spec };
};

/** A request that the user must confirm, and the server's warnings about it. */
type Review = { readonly input: z.input<typeof networkKind.createSchema>; readonly lines: readonly string[] };

const readWarnings = async (api: ReturnType<typeof useApi>, input: Review['input']) => {
  // A subnet that Quorate chooses never overlaps.
  if (input.spec?.cidr === undefined) return [];
  try {
    return (await api.networks.planCreate.query(input)).warnings;
  } catch (error) {
    // Only the creation can tell a name that is taken from the retry of a request that has succeeded.
    if (toApiFailure(error).code === 'CONFLICT') return [];
    throw error;
  }
};

const ReviewDialog = ({ input, lines, ...callbacks }: Review & Record<'onDone' | 'onClose', () => void>) => (
  <ConfirmDialog
    {...callbacks}
    title={`Create network ${input.metadata.name} with this subnet?`}
    verb="Create anyway"
    cancelLabel="Back"
    variant="primary"
    request={(api) => api.networks.create.mutate}
    input={input}
    refresh="compute"
    errorTitle="Failed to create the network"
  >
    <Consequences lines={lines} />
    <p>The subnet cannot be changed later.</p>
  </ConfirmDialog>
);

export const CreateNetworkDialog = ({ onClose }: { readonly onClose: () => void }) => {
  const api = useApi();
  const { form, control, values } = useApiForm({
    schema: networkKind.createSchema,
    defaultValues: NEW_NETWORK,
    toInput: toNetworkInput,
    fields: { 'range.first': 'first', 'range.last': 'last' },
  });
  const { type } = values;
  const qualify = useToFullName();
  const isAdmin = useRoles().role === 'admin';
  const [review, setReview] = useState<Review | null>(null);
  const create = useComputeMutation({
    run: async (input: Review['input'], idempotency): Promise<Review | null> => {
      const warnings = await readWarnings(api, input);
      if (warnings.length > 0) return { input, lines: warnings.map(({ message }) => message) };
      return api.networks.create.mutate(input, idempotency).then(() => null);
    },
    onSuccess: (result) => (result === null ? onClose() : setReview(result)),
  });
  return (
    <FormDialog
      form={form}
      title="Create network"
      verb="Create"
      icon={NetworkIcon}
      rule={useNetworkRule(useProject())}
      mutation={create}
      errorTitle="Failed to create the network"
      onSubmit={(input) => create.mutate(type === 'bridge' ? input : withFullName(input, qualify))}
      onClose={onClose}
      afterForm={review && <ReviewDialog {...review} onDone={onClose} onClose={() => setReview(null)} />}
    >
      <NameField control={control} name="name" />
      {isAdmin && <FormSelect control={control} name="type" label="Type" options={TYPES} />}
      <p className="text-xs text-soft">{NETWORK_TYPE_DESCRIPTIONS[type]}</p>
      {type === 'bridge' && (
        <FormText
          control={control}
          name="bridge"
          label="Bridge"
          required
          hint="The name of the Linux bridge on each host."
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
        {isAdmin && (type === 'overlay' || isManagedBridge(values)) && (
          <FormText
            control={control}
            name="dns"
            label="DNS servers"
            placeholder={type === 'overlay' ? 'Same as the host' : ''}
            mono
          />
        )}
        <FormText control={control} name="searchDomains" label="Search domains" mono />
        <FormText
          control={control}
          name="mtu"
          label="MTU"
          placeholder={type === 'overlay' ? String(OVERLAY_MTU) : 'Same as the bridge'}
          mono
        />
        {type === 'bridge' && <FormText control={control} name="vlan" label="VLAN tag" placeholder="None" mono />}
      </div>
    </FormDialog>
  );
};
