import { LoaderCircle, type LucideIcon } from 'lucide-react';
import { type ComponentProps, useId } from 'react';
import { Tooltip } from './tooltip';

const VARIANT_CLASSES = {
  primary: 'border-transparent bg-accent text-on-accent hover:not-aria-disabled:bg-accent-strong',
  secondary: 'border-line bg-surface text-ink shadow-panel hover:not-aria-disabled:bg-raised',
  quiet: 'border-transparent text-soft hover:not-aria-disabled:bg-raised hover:not-aria-disabled:text-ink',
  danger: 'border-transparent bg-critical text-on-critical hover:not-aria-disabled:bg-critical-strong',
  'quiet-danger':
    'border-transparent text-soft hover:not-aria-disabled:bg-critical-soft hover:not-aria-disabled:text-critical',
} as const;

type ButtonProps = Omit<ComponentProps<'button'>, 'disabled' | 'className'> & {
  readonly variant?: keyof typeof VARIANT_CLASSES;
  readonly size?: 'small' | 'normal';
  readonly icon?: LucideIcon;
  /**
   * Why the button is disabled, or null if it is enabled. A disabled button stays focusable, so that the reason can be
   * read.
   */
  readonly disabledReason?: string | null;
  /** Shows a spinner and ignores clicks while the button's action is in progress. */
  readonly busy?: boolean;
};

/** The standard button. A disabled button shows the reason on hover and on focus, and exposes it to screen readers. */
export const Button = ({
  variant = 'secondary',
  size = 'normal',
  icon: Icon,
  disabledReason = null,
  busy = false,
  onClick,
  children,
  ...rest
}: ButtonProps) => {
  const reasonId = useId();
  const isInert = disabledReason !== null || busy;
  const sizeClasses = size === 'small' ? 'h-7 gap-1.5 px-2 text-xs' : 'h-8 gap-2 px-3 text-sm';
  const button = (
    <button
      type="button"
      {...rest}
      aria-disabled={isInert || undefined}
      aria-busy={busy || undefined}
      aria-describedby={disabledReason === null ? rest['aria-describedby'] : reasonId}
      onClick={(event) => {
        if (isInert) event.preventDefault();
        else onClick?.(event);
      }}
      className={`inline-flex shrink-0 items-center justify-center rounded-md border font-medium whitespace-nowrap select-none aria-disabled:cursor-not-allowed aria-disabled:opacity-55 motion-safe:transition-colors ${sizeClasses} ${VARIANT_CLASSES[variant]}`}
    >
      {busy ? (
        <LoaderCircle aria-hidden className="size-4 shrink-0 motion-safe:animate-spin" />
      ) : (
        Icon && <Icon aria-hidden className="size-4 shrink-0" />
      )}
      {children}
    </button>
  );
  if (disabledReason === null) return button;
  return (
    <>
      <Tooltip text={disabledReason}>{button}</Tooltip>
      <span id={reasonId} className="sr-only">
        {disabledReason}
      </span>
    </>
  );
};
