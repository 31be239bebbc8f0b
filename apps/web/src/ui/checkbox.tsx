import type { ReactNode } from 'react';

type CheckboxProps = {
  readonly checked: boolean;
  /** The label must say why the checkbox is disabled. */
  readonly disabled?: boolean;
  readonly onChange: (checked: boolean) => void;
  readonly children: ReactNode;
};

/** A native checkbox with a clickable label. */
export const Checkbox = ({ checked, disabled = false, onChange, children }: CheckboxProps) => (
  <label className="flex items-start gap-2.5">
    <input
      type="checkbox"
      checked={checked}
      disabled={disabled}
      onChange={(event) => onChange(event.target.checked)}
      className="mt-0.5 size-4 shrink-0 accent-accent"
    />
    <span>{children}</span>
  </label>
);
