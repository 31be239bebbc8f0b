'use client';

// The filters of the VM list. They are stored in the URL, so that a filtered list can be shared.

import { type VmState, VmStateSchema } from '@quorate/core/compute/vm';
import { LabelSelectorSchema } from '@quorate/core/resources/label-selector';
import { useId } from 'react';
import { ListSearch, searchInput, useSearch } from '../../components/list-search';
import { useIsMember } from '../../lib/project-context';
import { useQueryParams } from '../../lib/use-query-params';
import { FilterField } from '../../ui/filter-field';
import { SelectField } from '../../ui/select-field';
import { VM_STATE_DISPLAY } from './describe-vm';

/** The filter parameters of `vms.list`. A filter that is not set is omitted. */
export type VmFilter = {
  readonly search?: string;
  readonly node?: string;
  readonly state?: VmState;
  readonly selector?: string;
};

const STATE_OPTIONS = [
  { value: '', label: 'All' },
  ...VmStateSchema.options.map((state) => ({ value: state, label: VM_STATE_DISPLAY[state].label })),
];

/** Reads the filter from the URL. An unknown state is ignored. The selector can be invalid. */
export const useVmFilter = (): VmFilter => {
  const [query] = useQueryParams();
  const node = query.get('node');
  const state = VmStateSchema.safeParse(query.get('state')).data;
  const selector = query.get('selector')?.trim();
  return {
    ...searchInput(useSearch()),
    ...(node ? { node } : {}),
    ...(state ? { state } : {}),
    ...(selector ? { selector } : {}),
  };
};

/** Returns whether the API would reject the filter's label selector. */
export const hasInvalidSelector = ({ selector = '' }: VmFilter): boolean =>
  !LabelSelectorSchema.safeParse(selector).success;

type VmFiltersProps = { readonly filter: VmFilter; readonly nodeNames: readonly string[] };

/** The toolbar with the search field and the filters for labels, state and node. */
export const VmFilters = ({ filter, nodeNames }: VmFiltersProps) => {
  const [, updateQuery] = useQueryParams();
  const isMember = useIsMember();
  const errorId = useId();
  const isInvalid = hasInvalidSelector(filter);
  const nodeOptions = [...new Set(['', filter.node ?? '', ...nodeNames])]
    .sort()
    .map((name) => ({ value: name, label: name || 'All' }));
  return (
    <ListSearch itemsName="VMs" placeholder="Name, node or IP address">
      <div className="min-w-0 grow basis-56 sm:max-w-96">
        <FilterField
          label="Label selector"
          placeholder="app=web,tier!=db"
          autoCapitalize="none"
          aria-invalid={isInvalid || undefined}
          aria-describedby={isInvalid ? errorId : undefined}
          value={filter.selector ?? ''}
          onValue={(selector) => updateQuery({ selector })}
        />
      </div>
      <SelectField
        label="State"
        options={STATE_OPTIONS}
        value={filter.state ?? ''}
        onValue={(state) => updateQuery({ state })}
      />
      {!isMember && (
        <SelectField
          label="Node"
          options={nodeOptions}
          value={filter.node ?? ''}
          onValue={(node) => updateQuery({ node })}
        />
      )}
      {isInvalid && (
        <p id={errorId} role="status" className="basis-full text-xs text-critical">
          The label selector is not valid. Use comma-separated terms such as app=web, tier!=db, zone in (a,b), canary or
          !canary.
        </p>
      )}
    </ListSearch>
  );
};
