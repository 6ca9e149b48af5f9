// Installs `URL` and `URLSearchParams`.
// @ts-expect-error The package has no types.
import URL from "core-js-pure/stable/url";
// @ts-expect-error The package has no types.
import URLSearchParams from "core-js-pure/stable/url-search-params";

Object.assign(globalThis, { URL, URLSearchParams });
