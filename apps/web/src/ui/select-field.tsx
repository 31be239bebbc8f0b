import { type ReactNode, useId } from 'react';

/** One option. Options with a `group` are listed under that heading, after the other options. */
export type SelectOption<Value extends string> = {
  readonly value: Value;
  readonly label: string;
  readonly group?: string;
};

type SelectFieldProps<Value extends string> = {
  readonly label: string;
  readonly options: readonly SelectOption<Value>[];
  readonly value: Value;
  readonly hint?: ReactNode;
  /** Use `normal` in forms and `small` for list filters. */
  readonly size?: 'small' | 'normal';
  readonly onValue: (value: Value) => void;
};

/** A labeled native `select`, so that keyboard, touch and screen readers work normally. */
export const SelectField = <Value extends string>({
  label,
  options,
  value,
  hint,
  size = 'small',
  onValue,
}: SelectFieldProps<Value>) => {
  const id = useId();
  const renderOptions = (group?: string) =>
    options
      .filter((option) => option.group === group)
      .map((option) => (
        <option key={option.value} value={option.value}>
          {option.label}
        </option>
      ));
  return (
    <div className="flex min-w-0 flex-col gap-1">
      <label htmlFor={id} className={size === 'small' ? 'text-xs font-medium text-soft' : 'text-sm font-medium'}>
        {label}
      </label>
      <select
        id={id}
        value={value}
        aria-describedby={hint ? `${id}-hint` : undefined}
        onChange={(event) => {
          const chosen = options.find((option) => option.value === event.target.value);
          if (chosen) onValue(chosen.value);
        }}
        className={`${size === 'small' ? 'h-8' : 'h-9'} w-full min-w-0 rounded-md border border-field bg-surface px-2 text-sm`}
      >
        {renderOptions()}
        {[...new Set(options.flatMap(({ group }) => group ?? []))].map((group) => (
          <optgroup key={group} label={group}>
            {renderOptions(group)}
          </optgroup>
        ))}
      </select>
      {hint && (
        <p id={`${id}-hint`} className="text-xs text-faint">
          {hint}
        </p>
      )}
    </div>
  );
};
