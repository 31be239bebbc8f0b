import type { ReactNode } from 'react';

/** A collapsed section for the fields that most users leave unchanged. `Form` expands it if a field is invalid. */
export const AdvancedOptions = ({ children }: { readonly children: ReactNode }) => (
  <details>
    <summary className="w-fit rounded-sm font-medium text-accent select-none">Advanced options</summary>
    <div className="mt-3 flex flex-col gap-3">{children}</div>
  </details>
);
