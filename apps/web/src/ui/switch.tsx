import type { ReactNode } from 'react';

type SwitchProps = {
  readonly checked: boolean;
  readonly onChange: () => void;
  readonly children: ReactNode;
};

/** A toggle that takes effect immediately. It is a native checkbox that is styled and announced as a switch. */
export const Switch = ({ checked, onChange, children }: SwitchProps) => (
  <label className="flex min-h-8 items-center gap-2.5 rounded-md px-2 py-1 hover:bg-raised">
    <span className="relative inline-flex h-4.5 w-8 shrink-0">
      <input
        type="checkbox"
        role="switch"
        aria-checked={checked}
        checked={checked}
        onChange={onChange}
        className="peer absolute inset-0 size-full appearance-none rounded-full border border-field bg-raised checked:border-accent checked:bg-accent"
      />
      <span
        aria-hidden
        className="pointer-events-none absolute top-0.75 left-0.75 size-3 rounded-full bg-field motion-safe:transition-transform peer-checked:translate-x-3.5 peer-checked:bg-on-accent"
      />
    </span>
    <span className="min-w-0">{children}</span>
  </label>
);
