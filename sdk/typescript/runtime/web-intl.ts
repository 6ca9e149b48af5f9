// Installs `Intl.DateTimeFormat`, and what date libraries need of `Intl.NumberFormat` and `Intl.Locale`.
import { Formatter, type Options } from "./date-format";
import { checkLocale, type Locales } from "./locales";
import { formatNumber, type Options as NumberOptions } from "./number-format";

/** It works with and without `new`. */
function DateTimeFormat(locales?: Locales, options?: Options): Formatter {
  return new Formatter(locales, options);
}
DateTimeFormat.prototype = Formatter.prototype;

function NumberFormat(locales?: Locales, options?: NumberOptions) {
  const format = (value: number | bigint) => {
    if (typeof value !== "number" && typeof value !== "bigint") throw new TypeError("Intl.NumberFormat: expected a number or a bigint");
    return formatNumber("Intl.NumberFormat", value, locales, options);
  };
  format(0); // checks the options
  return { format };
}

/** Without it, luxon starts every locale's week on Monday. */
class Locale {
  constructor(readonly baseName: string) {
    checkLocale("Intl.Locale", baseName);
  }

  getWeekInfo() {
    return { firstDay: 7, weekend: [6, 7], minimalDays: 1 };
  }
}

Object.assign(globalThis, { Intl: { DateTimeFormat, NumberFormat, Locale } });
