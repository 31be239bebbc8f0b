'use client';

import { Dialog as Base } from '@base-ui/react/dialog';
import { CornerDownLeft, type LucideIcon, Search } from 'lucide-react';
import { type KeyboardEvent, useId, useRef, useState } from 'react';
import { type PaletteItem, searchItems } from './palette-search';

export type PaletteCommand = PaletteItem & { readonly icon: LucideIcon; readonly run: () => void };
type CommandPaletteProps = {
  readonly commands: readonly PaletteCommand[];
  /** What the replica has found for the text: behind the commands, so that nothing moves under the mark when it comes. */
  readonly things: readonly PaletteCommand[];
  readonly text: string;
  readonly onText: (text: string) => void;
  /** Said below the list; null: nothing. */
  readonly note: string | null;
  readonly onClose: () => void;
};

/** More commands would push the things out of sight. */
const MOST_FOUND = 12;

/** Everything by its name: a search field over one list (an ARIA combobox). Enter does what is marked. */
export const CommandPalette = ({ commands, things, text, onText, note, onClose }: CommandPaletteProps) => {
  const id = useId();
  const field = useRef<HTMLInputElement>(null);
  const [marked, setMarked] = useState(0);
  const found = [...searchItems(commands, text).slice(0, text.trim() === '' ? undefined : MOST_FOUND), ...things];
  const current = found[Math.min(marked, found.length - 1)];

  const run = (command: PaletteCommand | undefined): void => {
    if (!command) return;
    onClose();
    command.run();
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step !== undefined && found.length > 0) {
      event.preventDefault();
      const next = (Math.min(marked, found.length - 1) + step + found.length) % found.length;
      setMarked(next);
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
                role="combobox"
                aria-expanded="true"
                aria-controls={`${id}-list`}
                aria-activedescendant={current ? `${id}-${found.indexOf(current)}` : undefined}
                aria-autocomplete="list"
                aria-label="Search pages, actions, resources and documentation"
                placeholder="Search pages, actions, resources and documentation"
                value={text}
                onChange={(event) => {
                  onText(event.target.value);
                  setMarked(0);
                }}
                onKeyDown={onKeyDown}
                maxLength={128}
                spellCheck={false}
                autoComplete="off"
                className="h-12 min-w-0 grow bg-transparent text-base outline-none placeholder:text-faint"
              />
            </div>
            <div id={`${id}-list`} role="listbox" aria-label="Search results" className="min-h-0 overflow-y-auto p-1.5">
              {found.map((command, at) => (
                <PaletteOption
                  key={command.id}
                  id={`${id}-${at}`}
                  command={command}
                  isMarked={command === current}
                  onRun={() => run(command)}
                />
              ))}
            </div>
            <p role="status" className="px-4 pb-3 text-xs text-soft empty:hidden">
              {note ?? (found.length === 0 ? 'No results.' : null)}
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
  readonly isMarked: boolean;
  readonly onRun: () => void;
};

const PaletteOption = ({ id, command, isMarked, onRun }: PaletteOptionProps) => {
  const Icon = command.icon;
  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents lint/a11y/useFocusableInteractive: the focus stays in the field, which handles the keys (ARIA combobox)
    <div
      id={id}
      role="option"
      aria-selected={isMarked}
      onClick={onRun}
      className="flex cursor-pointer items-center gap-3 rounded-md px-2.5 py-2 hover:bg-raised aria-selected:bg-accent-soft aria-selected:text-accent"
    >
      <Icon aria-hidden className="size-4 shrink-0" />
      <span className="min-w-0 grow truncate font-medium">{command.label}</span>
      <span className="shrink-0 text-xs text-faint">{command.group}</span>
      {isMarked && <CornerDownLeft aria-hidden className="size-3.5 shrink-0" />}
    </div>
  );
};
