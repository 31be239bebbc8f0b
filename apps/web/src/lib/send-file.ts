/** Sends a file to an address of a replica that gave leave for it. By XMLHttpRequest, because fetch cannot tell how far an upload is. */
import { refusalOf, unreachable } from '@quorate/client/exchange';
import { readJson } from '@quorate/client/read-answer';
import { AppError } from '@quorate/core/errors/app-error';

type SendFile = {
  readonly origin: string;
  readonly path: string;
  readonly file: Blob;
  readonly signal: AbortSignal;
  readonly onPercent: (percent: number) => void;
};

/** Resolves once the replica has taken it in; rejects with what it was refused with, or the signal's reason. */
export const sendFile = ({ origin, path, file, signal, onPercent }: SendFile): Promise<void> =>
  new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    const onEnd = (): void => {
      const text = request.responseText;
      if (request.status === 201 || request.status === 202) resolve();
      else reject(refusalOf(new Response(text, { status: request.status }), readJson(text), origin));
    };
    request.upload.onprogress = ({ loaded, total }) => onPercent(total === 0 ? 0 : (loaded / total) * 100);
    request.onload = onEnd;
    let isSent = false;
    request.upload.onload = () => {
      isSent = true;
    };
    request.onerror = () => {
      const error = unreachable(origin, 'connection lost');
      // The replica may have stored a file that was sent completely.
      reject(
        isSent
          ? new AppError(error.code, { message: error.message, data: { ...error.data, mayBeApplied: true } })
          : error,
      );
    };
    request.onabort = () => reject(signal.reason);
    signal.addEventListener('abort', () => request.abort(), { once: true });
    request.open('PUT', origin + path);
    request.setRequestHeader('content-type', 'application/octet-stream');
    request.send(file);
  });
