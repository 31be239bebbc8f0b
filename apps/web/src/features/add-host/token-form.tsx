import { CreateJoinTokenInputSchema, JOIN_TOKEN_MAX_USES, NODE_TOKEN_MAX_USES } from '@quorate/core/api/join-tokens';
import { REUSED_NAME_NOTICE } from '@quorate/core/text/pool-access';
import { FormSelect, FormText } from '../../components/form/fields';
import { toNumber, toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';

const RECOMMENDED_VOTERS = 3;
const TTL_OPTIONS = [
  { value: '15m', label: '15 minutes' },
  { value: '1h', label: '1 hour' },
  { value: '6h', label: '6 hours' },
  { value: '24h', label: '24 hours' },
] as const;
const ROLES = {
  both: { label: 'Control plane and VMs', input: { kind: 'cluster' } },
  vms: { label: 'VMs only', input: { kind: 'node' } },
  control: { label: 'Control plane only', input: { kind: 'cluster', vms: false } },
  witness: { label: 'Witness (votes, never leads, no VMs)', input: { kind: 'cluster', witness: true } },
  standby: { label: 'Standby (spare for the control plane)', input: { kind: 'cluster', standby: true } },
} as const;
const ROLE_OPTIONS = Object.entries(ROLES).map(([value, { label }]) => ({ value, label }));

/** Creates the form for an invitation. It proposes hosts for the control plane until that has three voters. */
export const useTokenForm = (voters: number) =>
  useApiForm({
    schema: CreateJoinTokenInputSchema,
    defaultValues: {
      role: (voters < RECOMMENDED_VOTERS ? 'both' : 'vms') as keyof typeof ROLES,
      name: '',
      ttl: '1h',
      maxUses: String(Math.max(1, RECOMMENDED_VOTERS - voters)),
    },
    toInput: ({ role, name, ttl, maxUses }) => ({
      ...ROLES[role].input,
      name: toOptional(name),
      ttl,
      maxUses: toNumber(maxUses),
    }),
    messages: {
      maxUses: `Enter a whole number from 1 to ${JOIN_TOKEN_MAX_USES}, or to ${NODE_TOKEN_MAX_USES} for VMs only.`,
    },
    mode: 'onChange',
  });

export const TokenFields = ({ control, values }: Pick<ReturnType<typeof useTokenForm>, 'control' | 'values'>) => (
  <>
    <div className="grid grid-cols-1 items-start gap-3 sm:grid-cols-2">
      <FormSelect control={control} name="role" label="Role" options={ROLE_OPTIONS} />
      <FormText
        control={control}
        name="maxUses"
        label="Number of hosts"
        type="number"
        inputMode="numeric"
        min={1}
        required
      />
      <FormSelect control={control} name="ttl" label="Expires after" options={TTL_OPTIONS} />
      <FormText
        control={control}
        name="name"
        label="Description"
        maxLength={63}
        autoComplete="off"
        placeholder="optional"
      />
    </div>
    {values.role === 'vms' && <p className="text-xs text-soft">{REUSED_NAME_NOTICE}</p>}
  </>
);
