/**
 * Uploads a file to an upload URL that a replica has issued. Uses XMLHttpRequest because `fetch` does not report upload
 * progress.
 */
import { toResponseError, unreachableError } from '@quorate/client/exchange';
import { AppError } from '@quorate/core/errors/app-error';
import { tryParseJson } from '@quorate/core/text/json';

type SendFileOptions = {
  readonly origin: string;
  readonly path: string;
  readonly file: Blob;
  readonly signal: AbortSignal;
  readonly onPercent: (percent: number) => void;
};

/**
 * Uploads the file and resolves once the replica has accepted it. Rejects with the replica's error, with
 * `DAEMON_UNREACHABLE` if the connection is lost, or with the signal's reason.
 */
export const sendFile = ({ origin, path, file, signal, onPercent }: SendFileOptions): Promise<void> =>
  new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    const onResponse = (): void => {
      const text = request.responseText;
      if (request.status === 201 || request.status === 202) resolve();
      else reject(toResponseError(new Response(text, { status: request.status }), tryParseJson(text), origin));
    };
    request.upload.onprogress = ({ loaded, total }) => onPercent(total === 0 ? 0 : (loaded / total) * 100);
    request.onload = onResponse;
    let isSent = false;
    request.upload.onload = () => {
      isSent = true;
    };
    request.onerror = () => {
      const error = unreachableError(origin, 'connection lost');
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
