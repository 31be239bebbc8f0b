import { type ReactNode, useId } from 'react';

type FileFieldProps = {
  readonly label: string;
  readonly hint?: ReactNode;
  /** The accepted file extensions, in the format of the HTML `accept` attribute, such as ".db". */
  readonly accept: string;
  readonly onFile: (file: File | null) => void;
};

export const FileField = ({ label, hint, accept, onFile }: FileFieldProps) => {
  const id = useId();
  return (
    <div className="flex flex-col gap-1">
      <label htmlFor={id} className="text-sm font-medium">
        {label}
      </label>
      <input
        id={id}
        type="file"
        accept={accept}
        aria-describedby={hint === undefined ? undefined : `${id}-hint`}
        onChange={({ target }) => onFile(target.files?.[0] ?? null)}
        className="w-full min-w-0 rounded-md border border-field bg-surface p-1.5 text-sm file:mr-3 file:rounded-sm file:border file:border-line file:bg-raised file:px-2 file:py-1 file:text-ink"
      />
      {hint !== undefined && (
        <p id={`${id}-hint`} className="text-xs text-faint">
          {hint}
        </p>
      )}
    </div>
  );
};
