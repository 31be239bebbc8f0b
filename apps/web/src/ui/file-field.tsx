import { type ReactNode, useEffect, useId, useRef } from 'react';

type FileFieldProps = {
  readonly label: string;
  readonly hint?: ReactNode;
  /** The accepted file extensions, in the format of the HTML `accept` attribute, such as ".db". */
  readonly accept: string;
  readonly multiple?: boolean;
  /** The files that the field shows when it appears, for example after the user has returned to a step of a wizard. */
  readonly initialFiles?: readonly File[];
  /** Receives the first of the chosen files, and all of them. */
  readonly onFile: (file: File | null, files: readonly File[]) => void;
};

export const FileField = ({ label, hint, accept, multiple = false, initialFiles = [], onFile }: FileFieldProps) => {
  const id = useId();
  const input = useRef<HTMLInputElement>(null);
  const initial = useRef(initialFiles);
  useEffect(() => {
    if (input.current === null || initial.current.length === 0) return;
    // Only a `DataTransfer` can create a list of files.
    const transfer = new DataTransfer();
    for (const file of initial.current) transfer.items.add(file);
    input.current.files = transfer.files;
  }, []);
  return (
    <div className="flex flex-col gap-1">
      <label htmlFor={id} className="text-sm font-medium">
        {label}
      </label>
      <input
        ref={input}
        id={id}
        type="file"
        accept={accept}
        multiple={multiple}
        aria-describedby={hint === undefined ? undefined : `${id}-hint`}
        onChange={({ target }) => onFile(target.files?.[0] ?? null, Array.from(target.files ?? []))}
        className="w-full min-w-0 rounded-md border border-field bg-surface p-1.5 text-sm file:mr-3 file:rounded-sm file:border file:border-line file:bg-raised file:px-2 file:py-1 file:text-ink"
      />
      {hint !== undefined && (
        <p id={`${id}-hint`} className="text-xs wrap-anywhere text-faint">
          {hint}
        </p>
      )}
    </div>
  );
};
