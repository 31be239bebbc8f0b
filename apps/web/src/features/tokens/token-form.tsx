'use client';

import type { FormEvent } from 'react';
import { useState } from 'react';
import { Checkbox } from '../../ui/checkbox';
import { type Segment, Segmented } from '../../ui/segmented';
import { TextField } from '../../ui/text-field';
import type { NewJoinToken } from './token-queries';
import { MAX_USES, parseUses } from './token-uses';

const lifetimes = [
  { value: '15m', label: '15 minutes' },
  { value: '1h', label: '1 hour' },
  { value: '6h', label: '6 hours' },
  { value: '24h', label: '24 hours' },
] as const satisfies readonly Segment<string>[];

type TokenFormProps = {
  /** Ties the submit button in the dialog's footer to this form. */
  readonly id: string;
  readonly defaultUses: number;
  readonly onSubmit: (input: NewJoinToken) => void;
};

/** What a new join token is for, how long it lives and how often it admits. */
export const TokenForm = ({ id, defaultUses, onSubmit }: TokenFormProps) => {
  const [note, setNote] = useState('');
  const [ttl, setTtl] = useState<(typeof lifetimes)[number]['value']>('1h');
  const [usesText, setUsesText] = useState(String(defaultUses));
  const [standby, setStandby] = useState(false);
  const maxUses = parseUses(usesText);
  const submit = (event: FormEvent): void => {
    event.preventDefault();
    if (maxUses !== null) onSubmit({ name: note.trim() === '' ? undefined : note.trim(), ttl, maxUses, ...(standby ? { standby } : {}) });
  };
  return (
    <form id={id} onSubmit={submit} className="flex flex-col gap-4">
      <TextField
        label="Description"
        hint="Optional. Describe what the token is used for."
        maxLength={63}
        autoComplete="off"
        placeholder="hosts in rack 4"
        value={note}
        onValue={setNote}
      />
      <div className="flex flex-col items-start gap-1">
        <span aria-hidden className="text-sm font-medium">
          Expires after
        </span>
        <Segmented label="Expires after" segments={lifetimes} value={ttl} onChange={setTtl} />
      </div>
      <div className="max-w-44">
        <TextField
          label="Maximum uses"
          hint="Each replica that joins counts as one use of the token."
          error={maxUses === null ? `Enter a whole number from 1 to ${MAX_USES}.` : null}
          type="number"
          inputMode="numeric"
          min={1}
          max={MAX_USES}
          required
          value={usesText}
          onValue={setUsesText}
        />
      </div>
      <Checkbox checked={standby} onChange={setStandby}>
        <span className="font-medium">Join as a standby.</span>{' '}
        <span className="text-soft">A standby replicates all data but does not vote. Requires etcd 3.6 or later.</span>
      </Checkbox>
    </form>
  );
};
