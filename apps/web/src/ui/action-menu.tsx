import { Menu } from '@base-ui/react/menu';
import { Ellipsis, type LucideIcon } from 'lucide-react';
import { useId, useRef } from 'react';

export type MenuAction = {
  /** Ends with "…" if the action opens a dialog. */
  readonly label: string;
  readonly icon?: LucideIcon;
  /** Why the action is unavailable, or null if it is available. The reason is shown below the label. */
  readonly disabledReason?: string | null;
  readonly isDanger?: boolean;
  /** The heading of the action's group. Groups appear in the order of their first actions. */
  readonly group?: string;
  readonly onSelect: () => void;
};

type ActionMenuProps = {
  /** The resource that the actions apply to. The button's accessible name is "Actions for NAME". */
  readonly name: string;
  readonly actions: readonly MenuAction[];
  /** `small` fits a table row. `normal` matches the buttons next to a page heading. */
  readonly size?: 'small' | 'normal';
};

const MAX_ACTIONS_IN_ONE_COLUMN = 10;
/** A long menu opens next to its button, where it can use the full height of the window. */
const GROUPED_POSITION = {
  side: 'left',
  align: 'start',
  collisionAvoidance: { side: 'flip', align: 'shift', fallbackAxisSide: 'end' },
} as const;

/** A "⋯" button that opens a menu of actions. Arrow keys, Enter and Escape operate the menu. */
export const ActionMenu = ({ name, actions, size = 'small' }: ActionMenuProps) => {
  const trigger = useRef<HTMLButtonElement>(null);
  const select = (action: MenuAction): void => {
    // A dialog returns the focus to the element that had it when the dialog opened. The menu item is about to be
    // removed, so focus the trigger first.
    trigger.current?.focus();
    action.onSelect();
  };
  const frame = size === 'small' ? 'size-7' : 'size-8 border border-line bg-surface shadow-panel';
  const groups = [...new Set(actions.map(({ group }) => group))];
  const isGrouped = groups.length > 1;
  const renderItems = (items: readonly MenuAction[]) =>
    items.map((action, index) => (
      <ActionItem
        key={action.label}
        action={action}
        isReasonRepeated={isGrouped && action.disabledReason === items[index - 1]?.disabledReason}
        onSelect={() => select(action)}
      />
    ));
  return (
    <Menu.Root modal={false}>
      <Menu.Trigger
        ref={trigger}
        aria-label={`Actions for ${name}`}
        className={`inline-grid shrink-0 place-items-center rounded-md text-soft hover:bg-raised hover:text-ink data-popup-open:bg-raised ${frame}`}
      >
        <Ellipsis aria-hidden className="size-4" />
      </Menu.Trigger>
      <Menu.Portal>
        <Menu.Positioner
          align="end"
          {...(isGrouped && GROUPED_POSITION)}
          sideOffset={4}
          collisionPadding={8}
          className="z-40"
        >
          <Menu.Popup
            className={`max-h-(--available-height) w-64 overflow-y-auto rounded-lg border border-line bg-surface p-1 shadow-float outline-none ${isGrouped && actions.length > MAX_ACTIONS_IN_ONE_COLUMN ? 'sm:w-lg' : ''}`}
          >
            {isGrouped ? (
              <div className="columns-[14rem] gap-1">
                {groups.map((group) => (
                  <Menu.Group key={group ?? ''} className="break-inside-avoid pb-1">
                    {group && (
                      <Menu.GroupLabel className="px-2 pt-1.5 pb-0.5 text-xs text-faint">{group}</Menu.GroupLabel>
                    )}
                    {renderItems(actions.filter((action) => action.group === group))}
                  </Menu.Group>
                ))}
              </div>
            ) : (
              renderItems(actions)
            )}
          </Menu.Popup>
        </Menu.Positioner>
      </Menu.Portal>
    </Menu.Root>
  );
};

type ActionItemProps = {
  readonly action: MenuAction;
  /** The item above shows the same reason, so only screen readers get it again. */
  readonly isReasonRepeated: boolean;
  readonly onSelect: () => void;
};

const ActionItem = ({ action, isReasonRepeated, onSelect }: ActionItemProps) => {
  const { label, icon: Icon, disabledReason = null, isDanger = false } = action;
  const reasonId = useId();
  const isDisabled = disabledReason !== null;
  const color = isDisabled ? 'cursor-not-allowed text-faint' : `cursor-pointer ${isDanger ? 'text-critical' : ''}`;
  return (
    <Menu.Item
      disabled={isDisabled}
      aria-label={label}
      aria-describedby={isDisabled ? reasonId : undefined}
      onClick={onSelect}
      className={`relative flex items-start gap-2 rounded-md px-2 py-1.5 -outline-offset-2 select-none data-highlighted:bg-raised ${color}`}
    >
      {Icon && <Icon aria-hidden className="mt-0.5 size-4 shrink-0" />}
      <span className="flex min-w-0 flex-col">
        <span className="font-medium">{label}</span>
        {isDisabled && (
          <span id={reasonId} className={isReasonRepeated ? 'sr-only' : 'text-xs'}>
            {disabledReason}
          </span>
        )}
      </span>
    </Menu.Item>
  );
};
