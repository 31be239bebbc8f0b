// The menu that shows and hides the columns of a `DataTable`, and the preference that stores the choice.

import { Menu } from '@base-ui/react/menu';
import { Check, Columns3 } from 'lucide-react';
import { useMemo } from 'react';
import { createTextPreference, usePreference } from '../lib/preference';

/** Whether a column is shown, by column ID. */
type Visibility = Readonly<Record<string, boolean>>;

/**
 * Returns the columns that the user has shown or hidden in a table, and a function that stores a new choice. Only the
 * user's own choices are stored ("id,-id"), so all other columns follow their defaults.
 */
export const useColumnChoice = (tableId: string | undefined): [Visibility, (choice: Visibility) => void] => {
  const preference = useMemo(() => createTextPreference(`quorate.columns.${tableId ?? ''}`), [tableId]);
  const stored = usePreference(preference);
  const choice = useMemo(() => {
    const entries = stored.split(',').filter((entry) => entry !== '');
    return Object.fromEntries(entries.map((entry) => [entry.replace(/^-/, ''), !entry.startsWith('-')]));
  }, [stored]);
  const write = (next: Visibility): void => {
    const entries = Object.entries(next).map(([id, isShown]) => (isShown ? id : `-${id}`));
    preference.write(entries.join(','));
  };
  return [choice, write];
};

type ColumnChooserProps = {
  readonly columns: readonly { readonly id: string; readonly header: string; readonly isShown: boolean }[];
  readonly onChange: (id: string, isShown: boolean) => void;
  readonly onReset: () => void;
};

const ITEM = 'flex cursor-pointer items-center gap-2 rounded-md px-2 py-1.5 -outline-offset-2 select-none';

/** A button that opens a menu with a checkbox for each column that can be hidden. */
export const ColumnChooser = ({ columns, onChange, onReset }: ColumnChooserProps) => (
  <Menu.Root modal={false}>
    <Menu.Trigger
      aria-label="Choose columns"
      title="Choose columns"
      className="-my-1.5 ml-auto grid size-7 place-items-center rounded-md text-soft hover:bg-raised hover:text-ink data-popup-open:bg-raised"
    >
      <Columns3 aria-hidden className="size-4" />
    </Menu.Trigger>
    <Menu.Portal>
      <Menu.Positioner align="end" sideOffset={4} collisionPadding={8} className="z-40">
        <Menu.Popup className="max-h-(--available-height) w-52 overflow-y-auto rounded-lg border border-line bg-surface p-1 shadow-float outline-none">
          {columns.map(({ id, header, isShown }) => (
            <Menu.CheckboxItem
              key={id}
              checked={isShown}
              onCheckedChange={(checked) => onChange(id, checked)}
              className={`${ITEM} data-highlighted:bg-raised`}
            >
              <Check aria-hidden className={`size-4 shrink-0 ${isShown ? '' : 'invisible'}`} />
              {header}
            </Menu.CheckboxItem>
          ))}
          <Menu.Separator className="my-1 border-t border-line" />
          <Menu.Item onClick={onReset} className={`${ITEM} pl-8 text-soft data-highlighted:bg-raised`}>
            Reset columns
          </Menu.Item>
        </Menu.Popup>
      </Menu.Positioner>
    </Menu.Portal>
  </Menu.Root>
);
