'use client';

import { JOIN_TOKEN_MAX_USES, ReplicaTokenSettingsSchema } from '@quorate/core/api/join-tokens';
import { FormCheckbox, FormSegmented, FormText } from '../../components/form/fields';
import { toNumber, toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import type { Segment } from '../../ui/segmented';

const TTL_OPTIONS = [
  { value: '15m', label: '15 minutes' },
  { value: '1h', label: '1 hour' },
  { value: '6h', label: '6 hours' },
  { value: '24h', label: '24 hours' },
] as const satisfies readonly Segment<string>[];

/** Creates the form for a new join token. */
export const useTokenForm = (defaultUses: number) =>
  useApiForm({
    schema: ReplicaTokenSettingsSchema,
    defaultValues: { name: '', ttl: '1h', maxUses: String(defaultUses), standby: false },
    toInput: ({ name, ttl, maxUses, standby }) => ({
      name: toOptional(name),
      ttl,
      maxUses: toNumber(maxUses),
      ...(standby ? { standby } : {}),
    }),
    messages: { maxUses: `Enter a whole number from 1 to ${JOIN_TOKEN_MAX_USES}.` },
    mode: 'onChange',
  });

/** The fields of a join token: its description, lifetime and maximum uses, and whether hosts join as standbys. */
export const TokenFields = ({ control }: Pick<ReturnType<typeof useTokenForm>, 'control'>) => (
  <>
    <FormText
      control={control}
      name="name"
      label="Description"
      hint="Optional. Describe what the token is used for."
      maxLength={63}
      autoComplete="off"
      placeholder="hosts in rack 4"
    />
    <div className="flex flex-col items-start gap-1">
      <span aria-hidden className="text-sm font-medium">
        Expires after
      </span>
      <FormSegmented control={control} name="ttl" label="Expires after" segments={TTL_OPTIONS} />
    </div>
    <div className="max-w-44">
      <FormText
        control={control}
        name="maxUses"
        label="Maximum uses"
        hint="Each replica that joins counts as one use of the token."
        type="number"
        inputMode="numeric"
        min={1}
        max={JOIN_TOKEN_MAX_USES}
        required
      />
    </div>
    <FormCheckbox control={control} name="standby">
      <span className="font-medium">Join as a standby.</span>{' '}
      <span className="text-soft">A standby replicates all data but does not vote. Requires etcd 3.6 or later.</span>
    </FormCheckbox>
  </>
);
