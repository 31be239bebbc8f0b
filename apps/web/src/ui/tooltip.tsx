import { Tooltip as Base } from '@base-ui/react/tooltip';
import { type ReactElement, type ReactNode, useState } from 'react';

const OPEN_AFTER_MS = 300;

type TooltipProps = {
  readonly text: ReactNode;
  /** Also opens on a click or tap. Set this if the element has no other action. */
  readonly opensOnClick?: boolean;
  /** A single focusable element. */
  readonly children: ReactElement;
};

/**
 * Shows extra text for a focusable element on hover and on focus. Do not put essential information only in a tooltip:
 * touch screens do not show it, and screen readers read the element itself.
 */
export const Tooltip = ({ text, opensOnClick = false, children }: TooltipProps) => {
  const [isOpen, setIsOpen] = useState(false);
  const onOpenChange = (open: boolean, details: Base.Root.ChangeEventDetails): void => {
    // Escape also closes the dialog that contains the element.
    details.allowPropagation();
    setIsOpen(open);
  };
  return (
    <Base.Root open={isOpen} onOpenChange={onOpenChange}>
      <Base.Trigger
        render={children}
        delay={OPEN_AFTER_MS}
        closeOnClick={!opensOnClick}
        onClick={() => opensOnClick && setIsOpen(true)}
      />
      <Base.Portal>
        <Base.Positioner sideOffset={6} collisionPadding={8} className="z-50">
          <Base.Popup
            role="tooltip"
            className="max-w-72 rounded-md border border-line bg-surface px-2.5 py-1.5 text-xs text-ink shadow-float"
          >
            {text}
          </Base.Popup>
        </Base.Positioner>
      </Base.Portal>
    </Base.Root>
  );
};
