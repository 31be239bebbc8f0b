import type { DayState } from './coverage';

/**
 * The icon of a day in the coverage calendar: a check mark (verified), a dot (not verified), a cross (failed) or a
 * dashed outline (no backup). The icon is decorative, so the caller provides the text.
 */
export const DayMark = ({ state }: { readonly state: Exclude<DayState, 'future'> }) => (
  <svg aria-hidden="true" viewBox="0 0 16 16" className="size-4 shrink-0">
    {state === 'verified' && (
      <>
        <rect x="0.5" y="0.5" width="15" height="15" rx="3.5" className="fill-ok stroke-ok" />
        <path
          d="M4.5 8.2 7 10.7l4.6-5"
          className="fill-none stroke-surface"
          strokeWidth="1.8"
          strokeLinecap="round"
          strokeLinejoin="round"
        />
      </>
    )}
    {state === 'unverified' && (
      <>
        <rect
          x="1"
          y="1"
          width="14"
          height="14"
          rx="3"
          className="fill-warning-soft stroke-warning"
          strokeWidth="1.2"
        />
        <circle cx="8" cy="8" r="2.4" className="fill-warning" />
      </>
    )}
    {state === 'failed' && (
      <>
        <rect
          x="1"
          y="1"
          width="14"
          height="14"
          rx="3"
          className="fill-critical-soft stroke-critical"
          strokeWidth="1.2"
        />
        <path d="m5 5 6 6m0-6-6 6" className="fill-none stroke-critical" strokeWidth="1.8" strokeLinecap="round" />
      </>
    )}
    {state === 'none' && (
      <rect
        x="1"
        y="1"
        width="14"
        height="14"
        rx="3"
        className="fill-none stroke-field"
        strokeWidth="1"
        strokeDasharray="2 2.2"
      />
    )}
  </svg>
);
