import { TriangleAlert } from 'lucide-react';
import type { ReactNode } from 'react';

/** A short warning with an icon, for places where a `Notice` is too large, such as a table cell. */
export const WarningText = ({ children }: { readonly children: ReactNode }) => (
  <span className="flex items-start gap-1.5 text-xs text-warning wrap-anywhere">
    <TriangleAlert aria-hidden className="mt-px size-3.5 shrink-0" />
    <span>{children}</span>
  </span>
);
