import { Dialog as Base } from '@base-ui/react/dialog';
import { CornerDownLeft, type LucideIcon, Search } from 'lucide-react';
import { type KeyboardEvent, useId, useRef, useState } from 'react';
import { type PaletteItem, searchItems } from './palette-search';

export type PaletteCommand = PaletteItem & { readonly icon: LucideIcon; readonly run: () => void };
type CommandPaletteProps = {
  readonly commands: readonly PaletteCommand[];
  /**
   * The resources that the server found for the text. They are listed after the commands, so that the highlighted row
   * does not move when they arrive.
   */
  readonly resources: readonly PaletteCommand[];
  readonly text: string;
  readonly onText: (text: string) => void;
  /** A status message below the list, or null for none. */
  readonly note: string | null;
  readonly onClose: () => void;
};

/** The maximum number of matching commands. More would push the resources out of view. */
const MAX_COMMAND_RESULTS = 12;

/**
 * The command palette's dialog: a search field with a result list, following the ARIA combobox pattern. Enter runs the
 * highlighted entry.
 */
export const CommandPalette = ({ commands, resources, text, onText, note, onClose }: CommandPaletteProps) => {
  const id = useId();
  const field = useRef<HTMLInputElement>(null);
  const [activeIndex, setActiveIndex] = useState(0);
  const results = [
    ...searchItems(commands, text).slice(0, text.trim() === '' ? undefined : MAX_COMMAND_RESULTS),
    ...resources,
  ];
  const current = results[Math.min(activeIndex, results.length - 1)];

  const run = (command: PaletteCommand | undefined): void => {
    if (!command) return;
    onClose();
    command.run();
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step !== undefined && results.length > 0) {
      event.preventDefault();
      const next = (Math.min(activeIndex, results.length - 1) + step + results.length) % results.length;
      setActiveIndex(next);
      document.getElementById(`${id}-${next}`)?.scrollIntoView({ block: 'nearest' });
    }
    if (event.key === 'Enter') {
      event.preventDefault();
      run(current);
    }
  };

  return (
    <Base.Root open onOpenChange={(isOpen) => !isOpen && onClose()}>
      <Base.Portal>
        <Base.Backdrop className="fixed inset-0 z-40 bg-scrim" />
        <Base.Viewport className="fixed inset-0 z-40 grid items-start justify-items-center p-3 pt-[8vh] sm:p-8 sm:pt-[12vh]">
          <Base.Popup
            initialFocus={field}
            className="flex max-h-[70vh] w-full max-w-xl flex-col overflow-hidden rounded-xl border border-line bg-surface shadow-float"
          >
            <Base.Title className="sr-only">Command palette</Base.Title>
            <div className="flex items-center gap-3 border-b border-line px-4">
              <Search aria-hidden className="size-4 shrink-0 text-faint" />
              <input
                ref={field}
                data-palette-field
                role="combobox"
                aria-expanded="true"
                aria-controls={`${id}-list`}
                aria-activedescendant={current ? `${id}-${results.indexOf(current)}` : undefined}
                aria-autocomplete="list"
                aria-label="Search pages, actions, resources and documentation"
                placeholder="Search pages, actions, resources and documentation"
                value={text}
                onChange={(event) => {
                  onText(event.target.value);
                  setActiveIndex(0);
                }}
                onKeyDown={onKeyDown}
                maxLength={128}
                spellCheck={false}
                autoComplete="off"
                className="h-12 min-w-0 grow bg-transparent text-base outline-none placeholder:text-faint"
              />
            </div>
            <div id={`${id}-list`} role="listbox" aria-label="Search results" className="min-h-0 overflow-y-auto p-1.5">
              {results.map((command, index) => (
                <PaletteOption
                  key={command.id}
                  id={`${id}-${index}`}
                  command={command}
                  isActive={command === current}
                  onRun={() => run(command)}
                />
              ))}
            </div>
            <p role="status" className="px-4 pb-3 text-xs text-soft empty:hidden">
              {note ?? (results.length === 0 ? 'No results.' : null)}
            </p>
          </Base.Popup>
        </Base.Viewport>
      </Base.Portal>
    </Base.Root>
  );
};

type PaletteOptionProps = {
  readonly id: string;
  readonly command: PaletteCommand;
  readonly isActive: boolean;
  readonly onRun: () => void;
};

const PaletteOption = ({ id, command, isActive, onRun }: PaletteOptionProps) => {
  const Icon = command.icon;
  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents lint/a11y/useFocusableInteractive: the input handles the keys
    <div
      id={id}
      role="option"
      aria-selected={isActive}
      onClick={onRun}
      className="flex cursor-pointer items-center gap-3 rounded-md px-2.5 py-2 hover:bg-raised aria-selected:bg-accent-soft aria-selected:text-accent"
    >
      <Icon aria-hidden className="size-4 shrink-0" />
      <span className="min-w-0 grow truncate font-medium">{command.label}</span>
      <span className="shrink-0 text-xs text-faint">{command.group}</span>
      {isActive && <CornerDownLeft aria-hidden className="size-3.5 shrink-0" />}
    </div>
  );
};
